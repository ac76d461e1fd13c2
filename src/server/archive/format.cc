#include "server/archive/format.h"

#include <algorithm>
#include <charconv>
#include <utility>

#include "absl/strings/str_format.h"
#include "absl/time/time.h"
#include "base/crc32c.h"
#include "base/protobuf_wire.h"
#include "base/strings.h"

namespace kvd::server::archive {
namespace {

constexpr std::string_view kBasePrefix = "base-";
constexpr std::string_view kHashPrefix = "hash-";
constexpr std::string_view kSegmentPrefix = "log-";
constexpr char kTimeFormat[] = "%E4Y%m%dT%H%M%E3SZ";
constexpr size_t kHexDigits = 16;
constexpr size_t kFrameHead = 8;

enum SegmentField : uint32_t { kHeader = 1, kEntry = 2, kMark = 3, kEnd = 4 };

std::string Hex(uint64_t number) {
  return absl::StrFormat("%016x", number);
}

// Takes the parts of a name from its front.
class NameParser {
 public:
  explicit NameParser(std::string_view name) : rest_(name) {}

  bool Skip(std::string_view prefix) {
    if (!rest_.starts_with(prefix)) return false;
    rest_.remove_prefix(prefix.size());
    return true;
  }
  template <typename Integer>
  bool TakeHex(Integer* number) {
    uint64_t value = 0;
    const std::string_view digits = Take();
    const auto [end, error] = std::from_chars(digits.data(), digits.data() + digits.size(), value, 16);
    *number = Integer(value);
    return digits.size() == kHexDigits && error == std::errc() && end == digits.data() + digits.size();
  }
  bool TakeTime(WallTime* time) {
    absl::Time parsed;
    if (!absl::ParseTime(kTimeFormat, base::ToAbsl(Take()), &parsed, nullptr)) return false;
    *time = absl::ToUnixMillis(parsed);
    return true;
  }
  bool done() const { return rest_.empty() && !expects_more_; }

 private:
  // The part up to the next "-".
  std::string_view Take() {
    const size_t end = rest_.find('-');
    const std::string_view part = rest_.substr(0, end);
    expects_more_ = end != std::string_view::npos;
    rest_.remove_prefix(expects_more_ ? end + 1 : rest_.size());
    return part;
  }

  std::string_view rest_;
  bool expects_more_ = false;
};

std::string NameOfState(std::string_view prefix, const Mark& mark) {
  return base::StrCat(prefix, Hex(mark.index), "-", Hex(static_cast<uint64_t>(mark.revision)), "-",
                      FormatWallTime(mark.time));
}

bool ParseNameOfState(std::string_view prefix, std::string_view name, Mark* mark) {
  NameParser parser(name);
  return parser.Skip(prefix) && parser.TakeHex(&mark->index) && parser.TakeHex(&mark->revision) &&
         parser.TakeTime(&mark->time) && parser.done();
}

std::string EncodeMark(const Mark& mark) {
  std::string out;
  base::AppendUint64Field(out, 1, mark.index);
  base::AppendInt64Field(out, 2, mark.revision);
  base::AppendInt64Field(out, 3, mark.time);
  base::AppendInt64Field(out, 4, mark.since);
  return out;
}

bool DecodeMark(std::string_view bytes, Mark* mark) {
  base::FieldReader fields(bytes);
  while (fields.Next()) {
    if (fields.field() == 1) mark->index = raft::Index(fields.varint());
    if (fields.field() == 2) mark->revision = static_cast<int64_t>(fields.varint());
    if (fields.field() == 3) mark->time = static_cast<int64_t>(fields.varint());
    if (fields.field() == 4) mark->since = static_cast<int64_t>(fields.varint());
  }
  return fields.ok();
}

bool DecodeHashes(std::string_view bytes, std::vector<RecordedHash>* hashes) {
  base::FieldReader all(bytes);
  while (all.Next()) {
    if (all.field() != 1) continue;
    RecordedHash hash;
    uint64_t kind = 0;
    base::FieldReader fields(all.bytes());
    while (fields.Next()) {
      if (fields.field() == 1) hash.index = raft::Index(fields.varint());
      if (fields.field() == 2) kind = fields.varint();
      if (fields.field() == 3) hash.revision = static_cast<int64_t>(fields.varint());
      if (fields.field() == 4) hash.after = static_cast<int64_t>(fields.varint());
      if (fields.field() == 5) hash.value = static_cast<uint32_t>(fields.varint());
    }
    if (!fields.ok()) return false;
    if (kind == 0 || kind > static_cast<uint64_t>(RecordedHash::Kind::kStore)) continue;
    hash.kind = static_cast<RecordedHash::Kind>(kind);
    hashes->push_back(hash);
  }
  return all.ok();
}

bool DecodeEntry(std::string_view bytes, raft::Entry* entry) {
  base::FieldReader fields(bytes);
  while (fields.Next()) {
    if (fields.field() == 1) entry->type = static_cast<raft::EntryType>(fields.varint());
    if (fields.field() == 2) entry->term = raft::Term(fields.varint());
    if (fields.field() == 3) entry->index = raft::Index(fields.varint());
    if (fields.field() == 4) entry->data = base::SharedBytes::Copy(fields.bytes());
  }
  return fields.ok() && entry->type <= raft::EntryType::kConfChangeV2;
}

absl::Status ReadHeader(std::string_view bytes, Segment* segment) {
  uint64_t version = 0;
  base::FieldReader fields(bytes);
  while (fields.Next()) {
    if (fields.field() == 1) version = fields.varint();
    if (fields.field() == 2) segment->cluster_id = fields.varint();
    if (fields.field() == 3) segment->writer.epoch = fields.varint();
    if (fields.field() == 4) segment->writer.restored_to = static_cast<int64_t>(fields.varint());
    if (fields.field() == 5) segment->writer.absent.push_back(fields.varint());
    if (fields.field() == 6) segment->writer.sync_interval = static_cast<int64_t>(fields.varint());
    if (fields.field() == 7) segment->writer.superseded.push_back(fields.varint());
    if (fields.field() == 8) segment->writer.recovered_at = static_cast<int64_t>(fields.varint());
    if (fields.field() == 9) segment->writer.max_learners = static_cast<int64_t>(fields.varint() - 1);
    if (fields.field() == 10) segment->writer.restored_from = static_cast<int64_t>(fields.varint());
  }
  if (version == kFormatVersion) return absl::OkStatus();
  return absl::DataLossError(
      base::StrCat("has format ", version, ", and this program knows ", kFormatVersion));
}

}  // namespace

WallTime ToWallTime(base::Nanos wall) {
  return std::chrono::duration_cast<std::chrono::milliseconds>(wall).count();
}

std::string FormatWallTime(WallTime time) {
  return absl::FormatTime(kTimeFormat, absl::FromUnixMillis(time), absl::UTCTimeZone());
}

std::string ShownTime(WallTime time) {
  return absl::FormatTime("%Y-%m-%dT%H:%M:%E*SZ", absl::FromUnixMillis(time), absl::UTCTimeZone());
}

std::string NameWithNumber(std::string_view prefix, uint64_t number) {
  return base::StrCat(prefix, Hex(number));
}

std::optional<uint64_t> NumberInName(std::string_view prefix, std::string_view name) {
  uint64_t number = 0;
  NameParser parser(name);
  if (!parser.Skip(prefix) || !parser.TakeHex(&number) || !parser.done()) return std::nullopt;
  return number;
}

std::string TimelineName::ToString() const {
  return base::StrCat(FormatWallTime(begun), "-", Hex(cluster_id), "-", Hex(random));
}

std::optional<TimelineName> TimelineName::Parse(std::string_view name) {
  TimelineName out;
  NameParser parser(name);
  if (!parser.TakeTime(&out.begun) || !parser.TakeHex(&out.cluster_id) || !parser.TakeHex(&out.random) ||
      !parser.done()) {
    return std::nullopt;
  }
  return out;
}

std::string BaseName::ToString() const {
  return NameOfState(kBasePrefix, mark);
}

std::optional<BaseName> BaseName::Parse(std::string_view name) {
  BaseName out;
  if (!ParseNameOfState(kBasePrefix, name, &out.mark)) return std::nullopt;
  return out;
}

std::string HashName::ToString() const {
  return NameOfState(kHashPrefix, mark);
}

std::optional<HashName> HashName::Parse(std::string_view name) {
  HashName out;
  if (!ParseNameOfState(kHashPrefix, name, &out.mark)) return std::nullopt;
  return out;
}

std::string SegmentName::ToString() const {
  return base::StrCat(kSegmentPrefix, Hex(first), "-", Hex(last), "-", Hex(static_cast<uint64_t>(revision)),
                      "-", FormatWallTime(earliest), "-", FormatWallTime(latest));
}

std::optional<SegmentName> SegmentName::Parse(std::string_view name) {
  SegmentName out;
  NameParser parser(name);
  if (!parser.Skip(kSegmentPrefix) || !parser.TakeHex(&out.first) || !parser.TakeHex(&out.last) ||
      !parser.TakeHex(&out.revision) || !parser.TakeTime(&out.earliest) || !parser.TakeTime(&out.latest) ||
      !parser.done() || out.first == 0 || out.last < out.first) {
    return std::nullopt;
  }
  return out;
}

SegmentBuilder::SegmentBuilder(uint64_t cluster_id, const Mark& before, const WriterState& writer)
    : last_mark_(before) {
  name_.revision = before.revision;
  name_.earliest = name_.latest = before.time;
  std::string header;
  base::AppendUint64Field(header, 1, kFormatVersion);
  base::AppendUint64Field(header, 2, cluster_id);
  base::AppendUint64Field(header, 3, writer.epoch);
  base::AppendInt64Field(header, 4, writer.restored_to);
  for (const uint64_t member : writer.absent) base::AppendUint64Field(header, 5, member);
  base::AppendInt64Field(header, 6, writer.sync_interval);
  for (const uint64_t epoch : writer.superseded) base::AppendUint64Field(header, 7, epoch);
  base::AppendInt64Field(header, 8, writer.recovered_at);
  if (writer.max_learners)
    base::AppendUint64Field(header, 9, static_cast<uint64_t>(*writer.max_learners) + 1);
  base::AppendInt64Field(header, 10, writer.restored_from);
  std::string message;
  base::AppendBytesField(message, kHeader, header);
  AddFrame(message);
}

void SegmentBuilder::AddFrame(std::string_view message) {
  checksum_ = base::Crc32c(checksum_, message);
  char head[kFrameHead];
  base::StoreLittleEndian32(head, static_cast<uint32_t>(message.size()));
  base::StoreLittleEndian32(head + 4, checksum_);
  bytes_.append(head, sizeof head);
  bytes_.append(message);
}

void SegmentBuilder::Add(const raft::Entry& entry) {
  if (name_.first == 0) name_.first = entry.index;
  name_.last = entry.index;
  std::string encoded;
  encoded.reserve(entry.data.size() + 40);
  base::AppendUint64Field(encoded, 1, static_cast<uint64_t>(entry.type));
  base::AppendUint64Field(encoded, 2, entry.term);
  base::AppendUint64Field(encoded, 3, entry.index);
  if (!entry.data.empty()) base::AppendBytesField(encoded, 4, entry.data.view());
  std::string message;
  message.reserve(encoded.size() + 10);
  base::AppendBytesField(message, kEntry, encoded);
  AddFrame(message);
}

void SegmentBuilder::Add(const Mark& mark) {
  name_.revision = std::max(name_.revision, mark.revision);
  name_.earliest = has_mark_ ? std::min(name_.earliest, mark.time) : mark.time;
  name_.latest = has_mark_ ? std::max(name_.latest, mark.time) : mark.time;
  has_mark_ = true;
  last_mark_ = mark;
  std::string message;
  base::AppendBytesField(message, kMark, EncodeMark(mark));
  AddFrame(message);
}

void SegmentBuilder::Add(const RecordedHash& hash) {
  std::string encoded;
  base::AppendUint64Field(encoded, 1, hash.index);
  base::AppendUint64Field(encoded, 2, static_cast<uint64_t>(hash.kind));
  base::AppendInt64Field(encoded, 3, hash.revision);
  base::AppendInt64Field(encoded, 4, hash.after);
  base::AppendUint64Field(encoded, 5, hash.value);
  base::AppendBytesField(hashes_, 1, encoded);
}

std::string SegmentBuilder::Finish() && {
  std::string message;
  base::AppendBytesField(message, kEnd, hashes_);
  AddFrame(message);
  return std::move(bytes_);
}

absl::StatusOr<Segment> ParseSegment(std::string_view bytes) {
  Segment segment;
  uint32_t checksum = 0;
  bool ended = false;
  bool has_header = false;
  while (!ended) {
    if (bytes.size() < kFrameHead) return absl::DataLossError("is cut off");
    const uint32_t size = base::LoadLittleEndian32(bytes.data());
    const uint32_t expected = base::LoadLittleEndian32(bytes.data() + 4);
    bytes.remove_prefix(kFrameHead);
    if (bytes.size() < size) return absl::DataLossError("is cut off");
    const std::string_view message = bytes.substr(0, size);
    bytes.remove_prefix(size);
    checksum = base::Crc32c(checksum, message);
    if (checksum != expected) return absl::DataLossError("has a wrong checksum");
    base::FieldReader fields(message);
    if (!fields.Next()) return absl::DataLossError("has a record that cannot be read");
    if (!has_header && fields.field() != kHeader) return absl::DataLossError("has no header");
    bool intact = true;
    switch (fields.field()) {
      case kHeader:
        if (absl::Status header = ReadHeader(fields.bytes(), &segment); !header.ok()) return header;
        has_header = true;
        break;
      case kEntry: {
        raft::Entry entry;
        intact = DecodeEntry(fields.bytes(), &entry) &&
                 (segment.entries.empty() || entry.index == segment.entries.back().index + 1);
        segment.entries.push_back(std::move(entry));
        break;
      }
      case kMark:
        intact = DecodeMark(fields.bytes(), &segment.marks.emplace_back());
        break;
      case kEnd:
        intact = DecodeHashes(fields.bytes(), &segment.hashes);
        ended = true;
        break;
      default:
        intact = false;
    }
    if (!intact) return absl::DataLossError("has a record that cannot be read");
  }
  if (!bytes.empty()) return absl::DataLossError("has bytes behind its end");
  return segment;
}

}  // namespace kvd::server::archive
