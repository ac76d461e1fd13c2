// The history that the cluster still has: a read at an old revision, and a watch from there on.
#include <algorithm>
#include <chrono>

#include "absl/time/clock.h"
#include "base/strings.h"
#include "client/messages.h"
#include "server/membership/version.h"
#include "undo/source.h"

namespace kvd::ctl::undo {
namespace {

// Ends the wait for a server that never reports progress. One response can have many megabytes, on a slow link.
constexpr absl::Duration kLongestSilence = absl::Minutes(15);
// Each attempt fails only if a compaction overtakes it.
constexpr int kMostAttempts = 6;

// Earlier releases of etcd report progress before they have sent the events.
bool ReportsProgressTooEarly(const std::string& text) {
  const absl::StatusOr<server::Version> version = server::ParseVersion(text);
  if (!version.ok() || version->major != 3) return false;
  return version->minor < 4 || (version->minor == 4 && version->patch < 31) ||
         (version->minor == 5 && version->patch < 13);
}

class LiveSource final : public Source {
 public:
  LiveSource(const SourceContext& context, const LiveCluster& cluster, int64_t first)
      : selection_(context.selection),
        cluster_(cluster),
        first_(std::clamp<int64_t>(first, 1, cluster.revision())) {}

  std::string description() const override { return "the cluster's history"; }

  absl::Status ReadState(const Point& point, Journal& journal) override {
    if (!point.revision) {
      return absl::InvalidArgumentError(
          "--to-time needs --from with an archive: the cluster's key history has no times");
    }
    if (*point.revision > cluster_.revision()) {
      return absl::OutOfRangeError(base::StrCat("revision ", *point.revision,
                                                " is in the future: the cluster is at revision ",
                                                cluster_.revision()));
    }
    absl::Status read = ReadKeys(*point.revision, journal);
    if (absl::IsOutOfRange(read)) {
      return absl::OutOfRangeError(
          base::StrCat("revision ", *point.revision,
                       " has been compacted; --from reads it from an archive or a backup file"));
    }
    return read.ok() ? journal.End(*point.revision) : read;
  }

  absl::StatusOr<std::vector<int64_t>> FindParts() override { return std::vector<int64_t>{first_}; }

  absl::Status ReadPart(size_t, Journal& journal) override {
    if (ReportsProgressTooEarly(cluster_.version())) {
      return absl::FailedPreconditionError(
          base::StrCat("etcd ", cluster_.version(),
                       " cannot confirm that it has sent its whole key history, which needs 3.4.31 or "
                       "3.5.13; save a backup, and read that with --from"));
    }
    int64_t first = first_;
    for (int attempt = 0; attempt < kMostAttempts; ++attempt) {
      absl::Status read = ReadKeys(first, journal);
      if (absl::IsOutOfRange(read)) {
        first = 1;  // only a watch tells the compact revision
        continue;
      }
      int64_t compacted = 0;
      if (read.ok() && first < cluster_.revision()) read = Watch(first, journal, &compacted);
      if (!read.ok()) return read;
      if (compacted == 0) return journal.End(std::max(first, cluster_.revision()));
      first = compacted;
    }
    return absl::AbortedError("the cluster compacts its old revisions faster than they can be read");
  }

 private:
  absl::Status ReadKeys(int64_t revision, Journal& journal) const {
    journal.Begin(revision);
    if (revision == 1) return absl::OkStatus();  // a new store
    return cluster_.Read(selection_, revision, [&](const Change& change) { journal.Add(change); });
  }

  // Adds the changes after a revision. Sets *compacted to the compact revision if they are gone.
  absl::Status Watch(int64_t after, Journal& journal, int64_t* compacted) const {
    absl::Status result;
    const auto watch = cluster_.client().Watch(KeyRange::Raw(selection_.key(), selection_.range_end()),
                                               {.from_revision = after + 1});
    watch->RequestProgress();
    etcdserverpb::WatchResponse response;
    const auto add = [&] {
      *compacted = response.compact_revision();
      if (response.canceled() || *compacted != 0) {
        result = *compacted != 0 ? absl::OkStatus() : absl::AbortedError(response.cancel_reason());
        return false;
      }
      int64_t reached = response.events().empty() ? response.header().revision() : 0;
      for (const mvccpb::Event& event : response.events()) {
        reached = event.kv().mod_revision();
        if (reached <= cluster_.revision() && selection_.Contains(event.kv().key()))
          journal.Add(ChangeOf(event.kv()));
      }
      if (response.events().empty()) watch->RequestProgress();
      return reached < cluster_.revision();
    };
    const Status status = cluster_.client().Read(*watch, &response, add, kLongestSilence);
    return status.ok() ? result : StatusOfCall(status);
  }

  const Selection& selection_;
  const LiveCluster& cluster_;
  const int64_t first_;
};

}  // namespace

std::unique_ptr<Source> OpenLiveSource(const SourceContext& context, int64_t first) {
  return std::make_unique<LiveSource>(context, *context.cluster, first);
}

}  // namespace kvd::ctl::undo
