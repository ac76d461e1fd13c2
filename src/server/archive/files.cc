#include "server/archive/files.h"

#include <string_view>

#include "base/strings.h"
#include "storage/image/sha256.h"

namespace kvd::server::archive {
namespace {

// `fits` says whether the content is what the name promises.
absl::StatusOr<Segment> ReadFrames(Target& target, const std::string& path,
                                   absl::FunctionRef<bool(const Segment&)> fits) {
  const absl::StatusOr<std::string> bytes = GetBytes(target, path, kMaxSegmentBytes);
  if (!bytes.ok()) return bytes.status();
  absl::StatusOr<Segment> content = ParseSegment(*bytes);
  if (content.ok() && fits(*content)) return content;
  return absl::DataLossError(
      base::StrCat(target.url(), "/", path, " ",
                   content.ok() ? "has other entries than its name says" : content.status().message()));
}

}  // namespace

absl::StatusOr<Segment> ReadSegment(Target& target, const std::string& directory, const SegmentName& name) {
  return ReadFrames(target, base::StrCat(directory, "/", name.ToString()), [&](const Segment& segment) {
    return !segment.entries.empty() && segment.entries.front().index == name.first &&
           segment.entries.back().index == name.last;
  });
}

absl::StatusOr<RecordedHash> ReadHash(Target& target, const std::string& directory, const HashName& name) {
  const absl::StatusOr<Segment> content =
      ReadFrames(target, base::StrCat(directory, "/", name.ToString()), [&](const Segment& file) {
        return !file.hashes.empty() && file.hashes.front().index == name.mark.index;
      });
  if (!content.ok()) return content.status();
  return content->hashes.front();
}

absl::Status ReadBase(Target& target, const std::string& directory, const BaseName& name, WritePiece sink) {
  using storage::image::Sha256Sum;
  const std::string path = base::StrCat(directory, "/", name.ToString());
  Sha256Sum sum;
  std::string tail;  // the last bytes so far, which may be the checksum
  absl::Status got = target.Get(path, [&](std::string_view piece) {
    tail.append(piece);
    if (tail.size() > Sha256Sum::kBytes) {
      const size_t content = tail.size() - Sha256Sum::kBytes;
      sum.Add(std::string_view(tail).substr(0, content));
      tail.erase(0, content);
    }
    return sink(piece);
  });
  if (!got.ok() || sum.Finish() == tail) return got;
  return absl::DataLossError(
      base::StrCat(target.url(), "/", path, " is damaged: it is cut off, or has a wrong checksum"));
}

absl::Status PutMarker(Target& target, const std::string& directory, const std::string& name) {
  return PutBytes(target, base::StrCat(directory, "/", name), "\n");
}

}  // namespace kvd::server::archive
