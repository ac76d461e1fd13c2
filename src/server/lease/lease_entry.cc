#include "server/lease/lease_entry.h"

#include <algorithm>
#include <array>
#include <utility>

#include "base/protobuf_wire.h"
#include "server/membership/reserved_ids.h"

namespace kvd::server {
namespace {

constexpr int64_t kEndId = kLeaseTimeIds + 1;  // once for each item, in their order
constexpr int64_t kPromiseId = kLeaseTimeIds + 2;
constexpr int64_t kClockTermId = kLeaseTimeIds + 3;
constexpr int64_t kNowId = kLeaseTimeIds + 4;
constexpr int64_t kWishId = kLeaseTimeIds + 5;

void AppendCheckpoint(std::string& out, int64_t id, int64_t value) {
  std::string checkpoint;
  base::AppendInt64Field(checkpoint, 1, id);
  base::AppendInt64Field(checkpoint, 2, value);
  base::AppendBytesField(out, 1, checkpoint);
}

// The fields 1 to kCount of a message that has only numbers.
template <size_t kCount>
std::optional<std::array<uint64_t, kCount>> NumbersOf(std::string_view message) {
  std::array<uint64_t, kCount> numbers{};
  base::FieldReader fields(message);
  while (fields.Next()) {
    if (fields.type() == base::WireType::kVarint && fields.field() >= 1 && fields.field() <= kCount)
      numbers[fields.field() - 1] = fields.varint();
  }
  return fields.ok() ? std::optional(numbers) : std::nullopt;
}

}  // namespace

std::string EncodeLeaseEntry(const LeaseEntry& entry) {
  std::string out;
  // kvd 0.8 stops at the first lease that it does not have, so the real ones come first.
  for (const LeaseEntry::Item& item : entry.items) AppendCheckpoint(out, item.id, item.remaining_ttl_s);
  for (const LeaseEntry::Item& item : entry.items) {
    if (item.end) AppendCheckpoint(out, kEndId, item.end->count());
  }
  if (entry.promises) AppendCheckpoint(out, kPromiseId, 0);
  if (entry.time.clock_term != 0) {
    AppendCheckpoint(out, kClockTermId, static_cast<int64_t>(entry.time.clock_term));
    AppendCheckpoint(out, kNowId, entry.time.now.count());
  }
  if (entry.wish != LeaseEntry::Wish::kNothing)
    AppendCheckpoint(out, kWishId, static_cast<int64_t>(entry.wish));
  return out;
}

std::optional<LeaseEntry> DecodeLeaseEntry(std::string_view bytes) {
  LeaseEntry entry;
  size_t ends = 0;
  base::FieldReader fields(bytes);
  while (fields.Next()) {
    if (fields.field() != 1 || fields.type() != base::WireType::kLength) continue;
    const auto numbers = NumbersOf<2>(fields.bytes());
    if (!numbers) return std::nullopt;
    const auto id = static_cast<int64_t>((*numbers)[0]);
    const auto value = static_cast<int64_t>((*numbers)[1]);
    switch (id) {
      case kEndId:
        if (ends < entry.items.size()) entry.items[ends++].end = base::Nanos(value);
        break;
      case kPromiseId:
        entry.promises = true;
        break;
      case kClockTermId:
        entry.time.clock_term = static_cast<uint64_t>(value);
        break;
      case kNowId:
        entry.time.now = base::Nanos(value);
        break;
      case kWishId:
        entry.wish = value == 1 ? LeaseEntry::Wish::kTime : LeaseEntry::Wish::kAllEnds;
        break;
      default:
        entry.items.push_back({.id = id, .remaining_ttl_s = value});
    }
  }
  return fields.ok() ? std::optional(std::move(entry)) : std::nullopt;
}

size_t ItemsInLeaseEntry(uint64_t max_bytes) {
  constexpr uint64_t kOtherBytes = 160;
  constexpr uint64_t kItemBytes = 48;
  // As many as a stream renews together. Applying them holds up the next write for about a millisecond.
  constexpr uint64_t kMostItems = 1024;
  return std::clamp<uint64_t>((max_bytes - std::min(max_bytes, kOtherBytes)) / kItemBytes, 1, kMostItems);
}

std::string EncodeLeaseClock(const StoredLeaseClock& clock) {
  std::string out;
  base::AppendUint64Field(out, 1, clock.term);
  base::AppendUint64Field(out, 2, clock.time.clock_term);
  base::AppendInt64Field(out, 3, clock.time.now.count());
  return out;
}

std::optional<StoredLeaseClock> DecodeLeaseClock(std::string_view bytes) {
  const auto numbers = NumbersOf<3>(bytes);
  if (!numbers) return std::nullopt;
  const auto [term, clock_term, now] = *numbers;
  return StoredLeaseClock{term, {clock_term, base::Nanos(static_cast<int64_t>(now))}};
}

}  // namespace kvd::server
