// Encodes the parts of watch responses. ResponseBatch joins them to responses, which share the bytes of equal
// parts.
//
//   WatchResponse  header 1, watch_id 2, created 3, canceled 4, compact_revision 5, cancel_reason 6,
//                  fragment 7, events 11
//   Event          type 1, kv 2, prev_kv 3
//
// Thread-safety: pure functions; an EncodedEvent is thread-compatible.
#pragma once

#include <cstdint>
#include <string_view>

#include "absl/functional/function_ref.h"
#include "base/bytes.h"
#include "storage/event.h"

namespace kvd::server {

class HeaderSource;

// The `header` field. Responses at the same revision share it.
base::SharedBytes EncodeHeader(const HeaderSource& headers, int64_t revision);

// The fields of a response without events.
struct ResponseHead {
  int64_t watch_id = 0;
  bool created = false;
  bool canceled = false;
  int64_t compact_revision = 0;
  std::string_view cancel_reason = {};
};
// Encodes all fields but watch_id, which ResponseBatch writes.
base::SharedBytes EncodeHead(const ResponseHead& head);

// An event and its encoded `events` fields, with and without the previous record. Each is encoded at its
// first use.
class EncodedEvent {
 public:
  explicit EncodedEvent(storage::Event event) : event_(std::move(event)) {}

  const storage::Event& event() const { return event_; }
  bool is_delete() const { return event_.type == storage::Event::Type::kDelete; }
  const base::SharedBytes& WithoutPrevious();
  // With the record of SetPrevious, or else that of the event. Without one it is WithoutPrevious.
  const base::SharedBytes& WithPrevious();
  // `record` is an mvccpb.KeyValue.
  void SetPrevious(std::string_view record);
  bool has_read_previous() const { return !with_.empty(); }
  // Of both encoded forms.
  size_t encoded_bytes() const { return without_.size() + with_.size(); }

 private:
  storage::Event event_;
  base::SharedBytes without_;
  base::SharedBytes with_;
};

}  // namespace kvd::server
