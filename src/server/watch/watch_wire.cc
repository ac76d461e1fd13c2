#include "server/watch/watch_wire.h"

#include <utility>

#include "base/protobuf_wire.h"
#include "server/watch/watch_hub.h"

namespace kvd::server {
namespace {

using base::AppendBytesField;
using base::AppendInt64Field;
using base::AppendUint64Field;

constexpr uint32_t kEventsField = 11;
constexpr uint32_t kTypeField = 1;
constexpr uint32_t kKvField = 2;
constexpr uint32_t kPrevKvField = 3;

base::SharedBytes Encode(const storage::Event& event, std::string_view previous) {
  const bool is_delete = event.type == storage::Event::Type::kDelete;
  const size_t body = (is_delete ? 2 : 0) + base::BytesFieldSize(event.kv.size()) +
                      (previous.empty() ? 0 : base::BytesFieldSize(previous.size()));
  std::string out;
  out.reserve(base::BytesFieldSize(body));
  base::AppendLength(out, kEventsField, body);
  if (is_delete) AppendInt64Field(out, kTypeField, 1);
  AppendBytesField(out, kKvField, event.kv.view());
  if (!previous.empty()) AppendBytesField(out, kPrevKvField, previous);
  return base::SharedBytes(std::move(out));
}

}  // namespace

base::SharedBytes EncodeHeader(const HeaderSource& headers, int64_t revision) {
  std::string header;
  AppendUint64Field(header, 1, headers.cluster_id());
  AppendUint64Field(header, 2, headers.member_id());
  AppendInt64Field(header, 3, revision);
  AppendUint64Field(header, 4, headers.term());
  std::string out;
  AppendBytesField(out, 1, header);
  return base::SharedBytes(std::move(out));
}

base::SharedBytes EncodeHead(const ResponseHead& head) {
  std::string out;
  AppendInt64Field(out, 3, head.created ? 1 : 0);
  AppendInt64Field(out, 4, head.canceled ? 1 : 0);
  AppendInt64Field(out, 5, head.compact_revision);
  if (!head.cancel_reason.empty()) AppendBytesField(out, 6, head.cancel_reason);
  return base::SharedBytes(std::move(out));
}

const base::SharedBytes& EncodedEvent::WithoutPrevious() {
  if (without_.empty()) without_ = Encode(event_, {});
  return without_;
}

const base::SharedBytes& EncodedEvent::WithPrevious() {
  if (with_.empty())
    with_ = event_.previous.empty() ? WithoutPrevious() : Encode(event_, event_.previous.view());
  return with_;
}

void EncodedEvent::SetPrevious(std::string_view record) {
  with_ = Encode(event_, record);
}

}  // namespace kvd::server
