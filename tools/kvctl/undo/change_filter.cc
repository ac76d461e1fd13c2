#include "undo/change_filter.h"

#include "base/clock.h"
#include "kubernetes/keys.h"
#include "server/recovery/replay/point_in_time.h"

namespace kvd::ctl::undo {

std::string_view KindOf(const Change& change) {
  return change.deletes() ? "delete" : change.version == 1 ? "create" : "update";
}

void ChangeFilter::Define(FlagSet& flags) {
  flags.String(
      "since", &since_text_,
      "only changes from this point in time on, or in this last duration, such as 10m; needs an archive");
  flags.String("until", &until_text_, "only changes up to this point in time, or older than this duration");
  flags.StringList("kind", &kinds_,
                   "only create, update or delete; only these Kubernetes kinds or resources");
}

absl::Status ChangeFilter::Parse() {
  for (const auto& [text, bound] : {std::pair(since_text_, &since_), std::pair(until_text_, &until_)}) {
    if (text.empty()) continue;
    absl::Duration ago;
    const absl::StatusOr<WallTime> time =
        absl::ParseDuration(text, &ago) && ago >= absl::ZeroDuration()
            ? server::archive::ToWallTime(base::SystemClock().Wall()) - absl::ToInt64Milliseconds(ago)
            : server::ParsePointInTime(text);
    if (!time.ok())
      return absl::InvalidArgumentError(
          "--since and --until take a duration such as 10m, or a time such as 2026-12-17T04:00Z, not " +
          text);
    *bound = *time;
  }
  for (const std::string& kind : kinds_) {
    if (kind == "create" || kind == "update" || kind == "delete") {
      changes_.insert(kind);
      continue;
    }
    for (const std::string& resource : k8s::ResourcesOfKind(kind)) resources_.insert(resource);
  }
  return since_ > until_ ? absl::InvalidArgumentError("--since is after --until") : absl::OkStatus();
}

// The kind follows from the key, because deletions and encrypted values do not name theirs.
bool ChangeFilter::Passes(std::string_view root, const Change& change,
                          const std::optional<ChangeTime>& time) const {
  if (time && (time->time < since_ || (time->is_exact && time->time > until_))) return false;
  if (!changes_.empty() && !changes_.contains(KindOf(change))) return false;
  const std::string_view resource = k8s::SplitKey(root, change.key).value_or(k8s::KeyParts()).resource;
  return resources_.empty() || resources_.contains(resource) ||
         resources_.contains(resource.substr(resource.find('/') + 1));
}

}  // namespace kvd::ctl::undo
