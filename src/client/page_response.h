// Reads a RangeResponse into a Page. Protobuf's parser would make three more allocations for each key.
//
// Thread-safety: a value.
#pragma once

#include <algorithm>
#include <cstdint>
#include <string_view>

#include "base/protobuf_wire.h"
#include "client/codec.h"

namespace kvd::embed {

class PageResponse {
 public:
  // False if the encoding is invalid. Page::revision is that of the header.
  bool ParseFromString(std::string_view response) {
    RevisionOnly header;
    if (!header.ParseFromString(response)) return false;
    page.revision = header.revision;
    constexpr size_t kUsualPage = 1000;
    page.kvs.reserve(std::min(kUsualPage, response.size() / sizeof(KeyValue)));
    for (base::FieldReader fields(response); fields.Next();) {
      if (fields.type() == base::WireType::kVarint) {
        if (fields.field() == pb::RangeResponse::kMoreFieldNumber) page.more = fields.varint() != 0;
        if (fields.field() == pb::RangeResponse::kCountFieldNumber)
          page.count = static_cast<int64_t>(fields.varint());
      } else if (fields.type() == base::WireType::kLength &&
                 fields.field() == pb::RangeResponse::kKvsFieldNumber) {
        if (!Parse(fields.bytes(), page.kvs.emplace_back())) return false;
      }
    }
    return true;
  }

  Page page;

 private:
  static bool Parse(std::string_view record, KeyValue& kv) {
    using Message = mvccpb::KeyValue;
    base::FieldReader fields(record);
    while (fields.Next()) {
      if (fields.type() == base::WireType::kLength) {
        if (fields.field() == Message::kKeyFieldNumber) kv.key = fields.bytes();
        if (fields.field() == Message::kValueFieldNumber) kv.value = fields.bytes();
      } else if (fields.type() == base::WireType::kVarint) {
        const auto number = static_cast<int64_t>(fields.varint());
        if (fields.field() == Message::kCreateRevisionFieldNumber) kv.create_revision = number;
        if (fields.field() == Message::kModRevisionFieldNumber) kv.mod_revision = number;
        if (fields.field() == Message::kVersionFieldNumber) kv.version = number;
        if (fields.field() == Message::kLeaseFieldNumber) kv.lease = number;
      }
    }
    return fields.ok();
  }
};

}  // namespace kvd::embed
