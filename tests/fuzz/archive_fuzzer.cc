// Reads any bytes as a segment of an archive, and as the name of one of its files. What is accepted must be written
// and read again without a change.

#include <string>

#include "base/bytes.h"
#include "base/crc32c.h"
#include "fuzz_input.h"
#include "server/archive/format.h"

namespace {

namespace archive = kvd::server::archive;
using kvd::fuzz::Must;

// Without this, a changed frame would never get past its checksum.
std::string WithRightChecksums(std::string bytes) {
  constexpr size_t kHeadBytes = 8;
  uint32_t checksum = 0;
  for (size_t at = 0; at + kHeadBytes <= bytes.size();) {
    const size_t length = kvd::base::LoadLittleEndian32(&bytes[at]);
    checksum = kvd::base::Crc32c(checksum, std::string_view(bytes).substr(at + kHeadBytes, length));
    kvd::base::StoreLittleEndian32(&bytes[at + 4], checksum);
    at += kHeadBytes + length;
  }
  return bytes;
}

template <typename Name>
void FuzzName(std::string_view text) {
  if (const std::optional<Name> name = Name::Parse(text)) Must(Name::Parse(name->ToString()) == name);
}

}  // namespace

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  const std::string_view bytes = kvd::fuzz::Input(data, size).TakeRest();
  FuzzName<archive::TimelineName>(bytes);
  FuzzName<archive::BaseName>(bytes);
  FuzzName<archive::HashName>(bytes);
  FuzzName<archive::SegmentName>(bytes);
  const std::string mended = WithRightChecksums(std::string(bytes));
  Must(!archive::ParseSegment(bytes).ok() || mended == bytes);
  const absl::StatusOr<archive::Segment> segment = archive::ParseSegment(mended);
  if (!segment.ok()) return 0;
  archive::SegmentBuilder builder(segment->cluster_id, {}, segment->writer);
  for (const auto& entry : segment->entries) builder.Add(entry);
  for (const auto& mark : segment->marks) builder.Add(mark);
  for (const auto& hash : segment->hashes) builder.Add(hash);
  const absl::StatusOr<archive::Segment> again = archive::ParseSegment(std::move(builder).Finish());
  Must(again.ok() && again->entries == segment->entries && again->marks == segment->marks &&
       again->hashes == segment->hashes);
  return 0;
}
