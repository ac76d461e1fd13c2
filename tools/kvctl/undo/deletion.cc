#include "undo/deletion.h"

#include <algorithm>
#include <map>
#include <set>
#include <string_view>
#include <utility>

#include "base/strings.h"
#include "common/kubernetes/object.h"
#include "kubernetes/keys.h"
#include "output/tree.h"
#include "undo/deletion_series.h"

namespace kvd::ctl::undo {
namespace {

// A namespace is deleted by way of its own key.
bool HasOneKeyToDelete(const Selection& selection) {
  return selection.is_namespace() || selection.range_end().empty();
}

// The end of a lease deletes its keys as a request does. So a key of a prefix may have expired if its lease has
// gone. The deletion of one key or of a namespace cannot be mistaken for that of other keys.
class GoneLeases {
 public:
  explicit GoneLeases(const SourceContext& context) : context_(context) {}

  absl::StatusOr<bool> MayHaveExpired(int64_t lease) {
    if (lease == 0 || HasOneKeyToDelete(context_.selection)) return false;
    if (const auto known = is_gone_.find(lease); known != is_gone_.end()) return known->second;
    const absl::StatusOr<bool> exists = context_.cluster->HasLease(lease);
    if (!exists.ok()) return exists.status();
    is_gone_[lease] = !*exists;
    return !*exists;
  }

 private:
  const SourceContext& context_;
  std::map<int64_t, bool> is_gone_;
};

// Controllers delete such objects all the time.
bool IsShortLived(std::string_view root, std::string_view key) {
  static const std::set<std::string_view> kResources = {
      "controllerrevisions", "endpointslices",    "events", "jobs", "leases", "pods",
      "replicasets",         "services/endpoints"};
  const std::optional<k8s::KeyParts> parts = k8s::SplitKey(root, key);
  return parts && kResources.contains(parts->resource);
}

// Follows the changes in their order.
class DeletionFinder {
 public:
  DeletionFinder(const Selection& selection, GoneLeases& gone_leases)
      : selection_(selection),
        gone_leases_(gone_leases),
        all_(!selection.is_namespace()),
        requested_(!selection.is_namespace()) {}

  // REQUIRES: the journals are in order, without a gap.
  absl::Status Scan(const std::deque<Journal>& journals) {
    beginning_ = {journals.front().first(), journals.front().TimeOfBeginning()};
    int64_t reached = 0;
    for (const Journal& journal : journals) {
      absl::Status scanned =
          journal.Scan(reached, journal.last(), [&](const Change& change, const StoredPut&) {
            if (change.revision != step_.revision) {
              EndRevision();
              step_ = {change.revision, journal.TimeOf(change.revision)};
            }
            return Follow(change);
          });
      if (!scanned.ok()) return scanned;
      reached = std::max(reached, journal.last());
    }
    EndRevision();
    return absl::OkStatus();
  }

  // The first revision of the last deletion.
  std::optional<int64_t> first_revision() const {
    if (selection_.is_namespace())
      return of_namespace_ ? std::optional(of_namespace_->revision) : std::nullopt;
    return all_.last() ? std::optional(all_.last()->first.revision) : std::nullopt;
  }
  // Whether no change before the journals can belong to that deletion. REQUIRES: first_revision()
  bool is_complete() const { return HasOneKeyToDelete(selection_) || all_.HasWholeLast(beginning_); }
  // Whether the changes before the journals do not matter.
  bool has_seen_enough() const {
    return first_revision() && is_complete() && (!has_expired_ || requested_.HasWholeLast(beginning_));
  }
  // The last deletion, and the last one without the revisions that may be the end of a lease.
  const std::optional<Deletion>& last() const { return all_.last(); }
  const std::optional<Deletion>& last_requested() const { return requested_.last(); }
  bool namespace_is_unreadable() const { return namespace_is_unreadable_; }
  bool namespace_was_marked() const { return namespace_was_marked_; }

  // REQUIRES: first_revision()
  void Describe(Ancestry& past) const {
    past.reason = selection_.is_namespace()
                      ? base::StrCat("before the namespace was deleted", ShownStepTime(*of_namespace_))
                      : base::StrCat("before the ", all_.last()->ToString());
    const auto warn_of = [&](const Deletion& earlier) {
      past.warnings.push_back(base::StrCat("the earlier ", earlier.ToString(),
                                           " is not undone; --to-revision ", earlier.first.revision - 1,
                                           " is the state before it"));
    };
    if (selection_.is_namespace()) {
      if (before_namespace_) warn_of(*before_namespace_);
    } else if (all_.before_last()) {
      warn_of(*all_.before_last());
      if (all_.largest()->keys > std::max(all_.before_last()->keys, all_.last()->keys))
        warn_of(*all_.largest());
    }
  }

 private:
  // The deletion of an object is the change that gives it a deletionTimestamp, not the later ones.
  absl::Status Follow(const Change& change) {
    const bool marks = !change.deletes() && k8s::IsBeingDeleted(change.value);
    const std::string key(change.key);
    const bool was_marked = marks ? !marked_.insert(key).second : marked_.erase(key) > 0;
    const int64_t lease_before = ExchangeLease(key, change.deletes() ? 0 : change.lease);
    const bool is_put = !marks && !change.deletes();
    const bool is_own_object = selection_.is_namespace() && key == selection_.namespace_key();
    if (is_own_object && !change.deletes()) namespace_is_unreadable_ = k8s::IsUnreadable(change.value);
    if (change.revision <= beginning_.revision) {
      if (is_own_object) namespace_was_marked_ = marks;
      if (is_put && change.revision == beginning_.revision) AddPut();
    } else if (is_put) {
      has_put_ = true;
    } else if (is_own_object) {
      if (was_marked) return absl::OkStatus();
      of_namespace_ = step_;
      before_namespace_ = last() && !HasPause(last()->last, step_) ? last() : std::nullopt;
    } else if (!was_marked && !(selection_.is_namespace() && IsShortLived(selection_.key(), key))) {
      ++deleted_;
      if (is_requested_) return absl::OkStatus();
      const absl::StatusOr<bool> expired = gone_leases_.MayHaveExpired(marks ? 0 : lease_before);
      if (!expired.ok()) return expired.status();
      is_requested_ = !*expired;
    }
    return absl::OkStatus();
  }

  // Returns the lease that the key had.
  int64_t ExchangeLease(const std::string& key, int64_t lease) {
    if (lease != 0) return std::exchange(leases_[key], lease);
    const auto entry = leases_.extract(key);
    return entry ? entry.mapped() : 0;
  }

  void EndRevision() {
    const int64_t deleted = std::exchange(deleted_, 0);
    const bool has_put = std::exchange(has_put_, false);
    const bool is_requested = std::exchange(is_requested_, false) || has_put;
    if (deleted > 0) {
      all_.AddDeletions(step_, deleted, !is_requested);
      if (is_requested) requested_.AddDeletions(step_, deleted, false);
      has_expired_ = has_expired_ || !is_requested;
    }
    // Also a transaction that deletes as well: the state before its series would lack its puts.
    if (has_put) AddPut();
  }

  void AddPut() {
    // A namespace is written all the time, and its series of deletions are only for a warning.
    if (selection_.is_namespace()) return;
    all_.AddPut();
    requested_.AddPut();
  }

  const Selection& selection_;
  GoneLeases& gone_leases_;
  Step beginning_;
  std::set<std::string> marked_;           // objects with a deletionTimestamp
  std::map<std::string, int64_t> leases_;  // of the keys that have one

  Step step_;  // the revision that is being followed
  int64_t deleted_ = 0;
  bool has_put_ = false;
  bool is_requested_ = false;  // it deletes a key that has not expired

  DeletionSeries all_;
  DeletionSeries requested_;  // without the revisions that may be the end of a lease
  bool has_expired_ = false;  // there is such a revision

  std::optional<Step> of_namespace_;
  std::optional<Deletion> before_namespace_;  // of its objects, shortly before
  bool namespace_is_unreadable_ = false;
  bool namespace_was_marked_ = false;  // at the beginning
};

absl::Status TakeState(int64_t revision, Ancestry& past) {
  const auto journal = std::find_if(past.journals.begin(), past.journals.end(), [&](const Journal& j) {
    return j.first() <= revision && revision <= j.last();
  });
  if (journal == past.journals.end())
    return absl::DataLossError("the parts of the key history contradict each other");
  absl::StatusOr<State> state = journal->StateAt(revision);
  if (!state.ok()) return state.status();
  past.revision = revision;
  past.state = *std::move(state);
  return absl::OkStatus();
}

// kRewritten: the one key or the namespace has been written since, perhaps by an undo that stopped its deletion.
enum class Loss { kNone, kRewritten, kMayHaveExpired, kDeleted };

// Whether keys of the state have been deleted in the cluster since. That stays so after an undo, because a key is
// then a new one.
absl::StatusOr<Loss> FindLoss(const SourceContext& context, const State& state, GoneLeases& gone_leases) {
  const Selection& selection = context.selection;
  std::map<std::string_view, const StoredPut*> lost;
  for (const auto& [key, put] : state) {
    if (selection.is_namespace()) {
      if (key != selection.namespace_key()) continue;
      const absl::StatusOr<std::string> value = put.Value();
      if (!value.ok()) return value.status();
      if (k8s::IsBeingDeleted(*value)) continue;
    }
    lost.emplace(key, &put);
  }
  bool is_rewritten = false;
  const absl::Status read = context.cluster->Read(
      selection.is_namespace() ? Selection::Key(selection.namespace_key()) : selection, 0,
      [&](const Change& now) {
        const auto then = lost.find(now.key);
        if (then == lost.end() || then->second->create_revision != now.create_revision) return;
        if (k8s::IsBeingDeleted(now.value) && !k8s::IsBeingDeleted(then->second->Value().value_or("")))
          return;
        is_rewritten = HasOneKeyToDelete(selection) && now.revision != then->second->revision;
        lost.erase(then);
      });
  if (!read.ok()) return read;
  for (const auto& [key, put] : lost) {
    const absl::StatusOr<bool> expired = gone_leases.MayHaveExpired(put->lease);
    if (!expired.ok()) return expired.status();
    if (!*expired) return Loss::kDeleted;
  }
  if (!lost.empty()) return Loss::kMayHaveExpired;
  return is_rewritten ? Loss::kRewritten : Loss::kNone;
}

// For a deletion that came after the backup was made. REQUIRES: `past` has the last state of the file.
absl::Status DescribeEndOfBackup(Ancestry& past) {
  past.reason = "the last state in the backup";
  past.warnings.emplace_back(
      "the deletion came after the backup was made. Changes between the two are not brought back, and keys "
      "that were deleted on purpose in that time are");
  return absl::OkStatus();
}

std::string ChoiceBefore(const Deletion& deletion) {
  return base::StrCat("--to-revision ", deletion.first.revision - 1, ": before the ", deletion.ToString(),
                      deletion.expired_keys == deletion.keys ? ", with a lease that has gone" : "");
}

// The backup may have been made in the middle of a series of deletions. REQUIRES: as DescribeEndOfBackup
absl::Status WarnOfOpenSeries(const Selection& selection, GoneLeases& gone_leases, Ancestry& past) {
  if (HasOneKeyToDelete(selection)) return absl::OkStatus();
  DeletionFinder finder(selection, gone_leases);
  if (absl::Status scanned = finder.Scan(past.journals); !scanned.ok()) return scanned;
  const std::optional<Deletion>& last = finder.last();
  if (!last || HasPause(last->last, Step{past.revision})) return absl::OkStatus();
  for (const auto& [key, put] : past.state) {
    if (put.revision > last->last.revision) return absl::OkStatus();
  }
  past.warnings.push_back("the deletion may have begun before the backup was made; " + ChoiceBefore(*last));
  return absl::OkStatus();
}

absl::Status RewrittenSinceBackup(const Selection& selection, int64_t end, std::optional<int64_t> deletion) {
  return absl::FailedPreconditionError(base::StrCat(
      selection.description(),
      " has been written since the backup, so its last deletion is not clear. Choose the state:\n  "
      "--to-revision ",
      end, ": the last state in the backup",
      deletion ? base::StrCat("\n  --to-revision ", *deletion - 1, ": before the last deletion in the backup")
               : ""));
}

absl::Status AmbiguousDeletion(const std::string& last, const Deletion& requested) {
  return absl::FailedPreconditionError(
      base::StrCat("the last deletion is not clear, because keys whose lease has gone may have expired. "
                   "Choose the state:\n  ",
                   last, "\n  ", ChoiceBefore(requested)));
}

// The end of a lease must neither hide the last deletion, nor cut it in two, nor join it to an earlier one.
// `first`: the revision at which the journals begin.
absl::Status CheckLeaseEnds(const DeletionFinder& finder, const Source& source, int64_t first,
                            bool without_lease) {
  const std::optional<Deletion>& last = finder.last();
  if (!last) return absl::OkStatus();
  if (const std::optional<Deletion>& requested = finder.last_requested()) {
    return last->keys - last->expired_keys == requested->keys
               ? absl::OkStatus()
               : AmbiguousDeletion(ChoiceBefore(*last), *requested);
  }
  if (first <= 1 || without_lease) return absl::OkStatus();
  return absl::NotFoundError(
      base::StrCat("after revision ", first, ", ", source.description(),
                   " has only deletions of keys whose lease has gone, and these may have expired. "
                   "--without-lease undoes the "
                   "last one; --from names an archive or a backup file that reaches further back"));
}

absl::Status NoDeletion(const SourceContext& context, const Source& source, int64_t first, bool was_marked) {
  const std::string& keys = context.selection.description();
  const char* further =
      first > 1 ? "; --from names an archive or a backup file that reaches further back" : "";
  if (was_marked) {
    return absl::NotFoundError(base::StrCat(source.description(), " begins at revision ", first, ", when ",
                                            keys, " was already being deleted", further));
  }
  return absl::NotFoundError(
      base::StrCat(source.description(), " has no deletion of ", keys, " after revision ", first, further));
}

}  // namespace

absl::Status FindStateBeforeDeletion(const SourceContext& context, Source& source, bool without_lease,
                                     Ancestry& past) {
  const absl::StatusOr<std::vector<int64_t>> parts = source.FindParts();
  if (!parts.ok()) return parts.status();
  if (absl::Status whole = source.CheckEnd(); !whole.ok()) return whole;
  std::deque<Journal>& journals = past.journals;
  std::string gap;  // the last one
  GoneLeases gone_leases(context);
  absl::StatusOr<Loss> loss = Loss::kNone;  // since the end of a backup file
  std::optional<DeletionFinder> finder;
  // From the present backwards, until the beginning of a deletion has been seen.
  for (size_t part = parts->size(); part-- > 0;) {
    if (absl::Status read = source.ReadPart(part, journals.emplace_front(context.scratch_dir)); !read.ok())
      return read;
    if (source.is_backup_file()) {
      if (absl::Status taken = TakeState(journals.front().last(), past); !taken.ok()) return taken;
      loss = FindLoss(context, past.state, gone_leases);
      if (!loss.ok()) return loss.status();
      if (*loss == Loss::kDeleted) {
        const absl::Status warned = WarnOfOpenSeries(context.selection, gone_leases, past);
        return warned.ok() ? DescribeEndOfBackup(past) : warned;
      }
    }
    if (journals.size() > 1 && journals[0].last() < journals[1].first()) {
      if (finder->first_revision()) {
        journals.pop_front();
        break;
      }
      if (gap.empty()) gap = base::StrCat(journals[0].last() + 1, " to ", journals[1].first());
      journals.pop_back();
    }
    if (absl::Status scanned = finder.emplace(context.selection, gone_leases).Scan(journals); !scanned.ok())
      return scanned;
    if (finder->namespace_is_unreadable()) {
      return absl::FailedPreconditionError(
          "the namespace is stored encrypted or in an unknown encoding, so the beginning of its deletion "
          "cannot be seen; `kvctl "
          "history "
          "--namespace` lists its changes, and --to-revision or --to-time chooses the state");
    }
    if (finder->has_seen_enough() || (finder->first_revision() && !gap.empty())) break;
    // Parts without a deletion would only take disk space.
    while (!finder->first_revision() && journals.size() > 1) journals.pop_back();
  }
  const std::optional<int64_t> first = finder->first_revision();
  if (!gap.empty()) {
    return absl::DataLossError(base::StrCat(
        source.description(), " lacks the revisions ", gap, ", so the last deletion cannot be found; ",
        first ? base::StrCat("the state before an earlier one is --to-revision ", *first - 1, ", and ") : "",
        "`kvctl backup list` shows the revisions that --to-revision can reach"));
  }
  if (*loss == Loss::kRewritten) return RewrittenSinceBackup(context.selection, past.revision, first);
  if (*loss == Loss::kMayHaveExpired) {
    if (!finder->last_requested()) return DescribeEndOfBackup(past);
    return AmbiguousDeletion(base::StrCat("--to-revision ", past.revision, ": the last state in the backup"),
                             *finder->last_requested());
  }
  if (!first) return NoDeletion(context, source, journals.front().first(), finder->namespace_was_marked());
  if (absl::Status clear = CheckLeaseEnds(*finder, source, journals.front().first(), without_lease);
      !clear.ok())
    return clear;
  finder->Describe(past);
  if (source.is_backup_file() && journals.back().last() < context.cluster->revision()) {
    past.warnings.push_back(base::StrCat(source.description(), " ends at revision ", journals.back().last(),
                                         ". If these keys were written and deleted again later, this is not "
                                         "their last state"));
  }
  if (!finder->is_complete()) {
    past.warnings.push_back(
        base::StrCat(source.description(), " has no changes up to revision ", journals.front().first(),
                     ". If the deletion began before, its first keys are not brought back"));
  }
  return TakeState(*first - 1, past);
}

}  // namespace kvd::ctl::undo
