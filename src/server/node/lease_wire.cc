#include "server/node/lease_wire.h"

#include "base/protobuf_wire.h"
#include "server/requests/wire_codec.h"

namespace kvd::server::lease_wire {
namespace {

// Repeats the field of the first element for the others.
constexpr uint32_t kFurther = 1000;
constexpr uint32_t kPadding = 1001;

template <typename Element, typename Append>
std::string Encode(uint32_t first_field, absl::Span<const Element> elements, Append append) {
  std::string out;
  for (const Element& element : elements)
    append(out, &element == elements.data() ? first_field : kFurther, element);
  return out;
}

template <typename Read>
auto Decode(uint32_t first_field, std::string_view body, Read read) {
  FieldReader fields(body);
  std::vector<decltype(read(fields))> elements(1);
  while (fields.Next()) {
    if (fields.field() == first_field) elements.front() = read(fields);
    if (fields.field() == kFurther && elements.size() < kMostLeases) elements.push_back(read(fields));
  }
  return elements;
}

void AppendNumber(std::string& out, uint32_t field, int64_t number) {
  if (number != 0 || field == kFurther) base::AppendVarintField(out, field, static_cast<uint64_t>(number));
}

int64_t NumberOf(const FieldReader& field) {
  return static_cast<int64_t>(field.varint());
}

std::string_view MessageOf(const FieldReader& field) {
  return field.type() == WireType::kLength ? field.bytes() : std::string_view();
}

}  // namespace

// LeaseKeepAliveRequest{ID = 1}
std::string EncodeRenewals(absl::Span<const int64_t> ids) {
  return Encode(1, ids, AppendNumber);
}

std::vector<int64_t> DecodeRenewals(std::string_view body) {
  return Decode(1, body, NumberOf);
}

// LeaseKeepAliveResponse{ID = 2, TTL = 3}
std::string EncodeTtls(int64_t first_id, absl::Span<const int64_t> ttls) {
  std::string out;
  AppendNumber(out, 2, first_id);
  return out + Encode(3, ttls, AppendNumber);
}

std::vector<int64_t> DecodeTtls(std::string_view body) {
  return Decode(3, body, NumberOf);
}

// leasepb.LeaseInternalRequest{LeaseTimeToLiveRequest = 1{ID = 1, keys = 2}}
std::string EncodeQuestions(absl::Span<const Question> questions) {
  return Encode(1, questions, [](std::string& out, uint32_t field, const Question& question) {
    std::string inner;
    AppendInt64Field(inner, 1, question.id);
    AppendBoolField(inner, 2, question.keys);
    AppendBytesField(out, field, inner);
  });
}

std::vector<Question> DecodeQuestions(std::string_view body) {
  return Decode(1, body, [](const FieldReader& message) {
    Question question;
    for (FieldReader fields(MessageOf(message)); fields.Next();) {
      if (fields.field() == 1) question.id = NumberOf(fields);
      if (fields.field() == 2) question.keys = fields.varint() != 0;
    }
    return question;
  });
}

// leasepb.LeaseInternalResponse{LeaseTimeToLiveResponse = 1{header = 1, ID = 2, TTL = 3, grantedTTL = 4, keys = 5}}
std::string EncodeInfos(absl::Span<const Lessor::Info> infos) {
  return Encode(1, infos, [](std::string& out, uint32_t field, const Lessor::Info& info) {
    std::string inner;
    // A follower that runs etcd fills in the header without checking that it exists, and would crash.
    AppendBytesField(inner, 1, {});
    AppendInt64Field(inner, 2, info.id);
    AppendInt64Field(inner, 3, info.remaining_ttl_s);
    AppendInt64Field(inner, 4, info.granted_ttl_s);
    for (const std::string& key : info.keys) AppendBytesField(inner, 5, key);
    AppendBytesField(out, field, inner);
  });
}

std::vector<EncodedInfo> SplitInfos(const base::SharedBytes& body) {
  return Decode(1, body.view(), [&body](const FieldReader& message) {
    return EncodedInfo{body, MessageOf(message)};
  });
}

Lessor::Info EncodedInfo::Decode() const {
  Lessor::Info info;
  for (FieldReader fields(bytes); fields.Next();) {
    if (fields.field() == 2) info.id = NumberOf(fields);
    if (fields.field() == 3) info.remaining_ttl_s = NumberOf(fields);
    if (fields.field() == 4) info.granted_ttl_s = NumberOf(fields);
    if (fields.field() == 5 && fields.type() == WireType::kLength) info.keys.emplace_back(fields.bytes());
  }
  return info;
}

void PadLastRequest(std::string& body) {
  constexpr size_t kGoReadBufferBytes = 4096;
  AppendBytesField(body, kPadding, std::string(kGoReadBufferBytes, '\0'));
}

}  // namespace kvd::server::lease_wire
