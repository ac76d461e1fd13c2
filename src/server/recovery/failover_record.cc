#include "server/recovery/failover_record.h"

#include <algorithm>
#include <utility>

#include "absl/strings/str_join.h"
#include "base/io_error.h"
#include "base/strings.h"
#include "server/membership/member_files.h"
#include "server/recovery/intersect.h"

namespace kvd::server {
namespace {

using enum FailoverPhase;

void Apply(const failover_event::Chosen& event, FailoverRecord& record) {
  if (PhaseOf(record) == kChosen) return;
  record.set_before(record.SerializeAsString());
  record.set_state(FailoverRecord::PENDING);
  record.set_is_restored(false);
  record.set_is_forced(event.is_forced);
  // As with etcd, a forced cluster of one is complete.
  record.set_voters(event.is_forced ? 0 : std::ranges::count(event.members, false, &Member::is_learner));
  const std::vector<kvdpb::Stretch> lineage = LineageOf(event.own);
  record.mutable_ancestors()->Assign(lineage.begin(), lineage.end());
  record.mutable_ancestors()->rbegin()->clear_last();
  // kvd 0.4 and 0.5 have no other record of the members of earlier failovers.
  if (event.own.succession().history() != 0) record.clear_former();
  for (const Member& member : event.members) {
    if (member.id == event.own_id) continue;
    FailoverRecord::Former& former = *record.add_former();
    for (const std::string& url : member.peer_urls) former.add_peer_urls(url);
    former.set_history(event.own.history());
    former.set_survives(event.survivors.contains(member.id));
  }
}

// A start that is repeated after a crash may find the raised revision.
void Apply(const failover_event::LogApplied& event, FailoverRecord& record) {
  if (PhaseOf(record) != kChosen || record.ancestors().empty()) return;
  kvdpb::Stretch& own = *record.mutable_ancestors()->rbegin();
  if (own.last() == 0) own.set_last(event.revision);
}

void Apply(const failover_event::Restored& event, FailoverRecord& record) {
  if (PhaseOf(record) != kOrdinary) return;
  record.set_state(FailoverRecord::SUCCESSOR);
  record.set_is_restored(true);
  record.set_is_tentative(event.is_alone);
  record.mutable_old_urls()->Assign(event.old_urls.begin(), event.old_urls.end());
}

void Apply(const failover_event::QuorumFound& event, FailoverRecord& record) {
  if (!AwaitsFirstService(record)) return;
  if (FailoverRecord before;
      PhaseOf(record) == kChosen && !event.is_alone && before.ParseFromString(record.before())) {
    record = std::move(before);
    return;
  }
  record.set_state(FailoverRecord::SUPERSEDED);
  record.set_is_tentative(true);
  record.clear_own_revisions();
  record.clear_successor_urls();
  record.add_successor_urls(event.url);
}

void Apply(const failover_event::Opened& event, FailoverRecord& record) {
  if (!AwaitsFirstService(record)) return;
  FailoverRecord next;
  next.set_state(FailoverRecord::SUCCESSOR);
  next.set_is_restored(record.is_restored());
  *next.mutable_former() = record.former();
  if (!event.is_trusted) {
    next.set_is_tentative(true);
    next.mutable_old_urls()->Assign(event.old_urls.begin(), event.old_urls.end());
    next.mutable_join_urls()->Assign(event.join_urls.begin(), event.join_urls.end());
  }
  record = std::move(next);
}

void Apply(const failover_event::Forced&, FailoverRecord& record) {
  if (PhaseOf(record) == kOrdinary || PhaseOf(record) == kStopped || PhaseOf(record) == kRejoining)
    record.Clear();
}

void Apply(const failover_event::Confirmed&, FailoverRecord& record) {
  if (PhaseOf(record) != kUnserved) return;
  record.clear_is_tentative();
  record.clear_old_urls();
}

// Whether `own` was a survivor in the failover with this record, and has no later write. It then joins by
// itself.
bool Rejoins(const kvdpb::Standing& own, const Succession& theirs) {
  const auto kept = std::ranges::find(theirs.ancestors(), own.history(), &kvdpb::Stretch::history);
  return theirs.survivors_history() == own.history() && Intersect(theirs.survivor_urls(), own.peer_urls()) &&
         (kept == theirs.ancestors().end() || own.revision() <= kept->last());
}

void Apply(const failover_event::ShutDown& event, FailoverRecord& record) {
  if (HasShutDown(record) || PhaseOf(record) == kChosen) return;
  kvdpb::Standing own = event.own;
  const kvdpb::Standing& other = event.other;
  record.set_state(Rejoins(own, other.succession()) ? FailoverRecord::REJOINS : FailoverRecord::SUPERSEDED);
  *record.mutable_successor_urls() = other.peer_urls();
  *record.mutable_standing() = other;
  if (!event.unapplied_writes) return;
  own.set_revision(own.revision() + *event.unapplied_writes);
  if (const std::optional<int64_t> count = OwnRevisions(own, other)) record.set_own_revisions(*count);
}

void Apply(const failover_event::Rejoined&, FailoverRecord& record) {
  if (PhaseOf(record) == kRejoining) record.set_state(FailoverRecord::SUPERSEDED);
}

std::string DescribeOwnRevisions(const FailoverRecord& record) {
  if (!record.has_own_revisions()) return "This member cannot tell how many revisions only it has";
  const int64_t count = record.own_revisions();
  if (count == 0)
    return "This member has no revision that the other side lacks (changes of users and leases make none)";
  return base::StrCat("This member has up to ", count, count == 1 ? " revision" : " revisions",
                      " that the other side lacks");
}

}  // namespace

FailoverPhase PhaseOf(const FailoverRecord& record) {
  switch (record.state()) {
    case FailoverRecord::NONE:
      return kOrdinary;
    case FailoverRecord::PENDING:
      return kChosen;
    case FailoverRecord::SUCCESSOR:
      return record.is_tentative() ? kUnserved : kRecovered;
    case FailoverRecord::REJOINS:
      return kRejoining;
    default:
      return record.is_tentative() ? kCancelled : kStopped;
  }
}

bool HasShutDown(const FailoverRecord& record) {
  return PhaseOf(record) == kCancelled || PhaseOf(record) == kStopped || PhaseOf(record) == kRejoining;
}

bool AwaitsFirstService(const FailoverRecord& record) {
  return PhaseOf(record) == kChosen || PhaseOf(record) == kUnserved;
}

// A record that kvd 0.5 has written when it was superseded names this member as the former one, and has no
// status message.
bool WasRecovered(const FailoverRecord& record) {
  if (PhaseOf(record) != kStopped && PhaseOf(record) != kRejoining) return PhaseOf(record) != kOrdinary;
  return record.is_restored() || (record.has_standing() && record.former_size() > 0);
}

FailoverRecord After(FailoverRecord record, const FailoverEvent& event) {
  std::visit([&record](const auto& one) { Apply(one, record); }, event);
  return record;
}

std::string FailoverMessage(const FailoverRecord& record) {
  if (PhaseOf(record) == kChosen) return "`kvctl failover` has chosen this member";
  const std::string other = absl::StrJoin(record.successor_urls(), ",");
  if (PhaseOf(record) == kCancelled) {
    return base::StrCat(
        "the recovery of this member was cancelled, because the member at ", other,
        " has a quorum or was recovered too. ",
        record.is_restored() ? "This member has taken no write" : DescribeOwnRevisions(record),
        ". If that cluster has the wrong data, stop its members, and repeat the recovery on "
        "one machine");
  }
  const std::string cause = record.is_newer_history()
                                ? base::StrCat("this member has given way to the cluster at ", other,
                                               ", which has gone on without it")
                                : base::StrCat("the cluster has failed over to the member at ", other,
                                               ", or was recovered there, such as by --force-new-cluster");
  if (PhaseOf(record) == kRejoining) return cause + ", and this member joins it";
  return base::StrCat(
      cause, ". ", DescribeOwnRevisions(record),
      ". If that cluster has the wrong data, see \"Take a recovery back\" in docs/recovery.md");
}

absl::StatusOr<FailoverRecord> TryReadFailover(base::FileSystem& fs, const std::string& member_dir) {
  const std::string path = base::JoinPath(member_dir, file_name::kFailover);
  const absl::StatusOr<std::string> bytes = base::ReadFile(fs, path);
  if (!bytes.ok() && !absl::IsNotFound(bytes.status())) return bytes.status();
  FailoverRecord record;
  if (!record.ParseFromString(bytes.value_or(""))) return absl::DataLossError(path + " is damaged");
  return record;
}

absl::StatusOr<FailoverRecord> ReadFailover(base::FileSystem& fs, const std::string& member_dir) {
  const absl::StatusOr<FailoverRecord> record = TryReadFailover(fs, member_dir);
  return record.ok() || base::CanPass(record.status()) ? record : FailoverRecord();
}

absl::Status WriteFailover(base::FileSystem& fs, const std::string& member_dir,
                           const FailoverRecord& record) {
  return base::WriteFileAtomically(fs, base::JoinPath(member_dir, file_name::kFailover),
                                   record.SerializeAsString());
}

absl::StatusOr<FailoverRecord> RecordEvent(base::FileSystem& fs, const std::string& member_dir,
                                           const FailoverEvent& event) {
  const absl::StatusOr<FailoverRecord> before = ReadFailover(fs, member_dir);
  if (!before.ok()) return before.status();
  FailoverRecord after = After(*before, event);
  if (after.SerializeAsString() == before->SerializeAsString()) return after;
  if (absl::Status saved = WriteFailover(fs, member_dir, after); !saved.ok()) return saved;
  return after;
}

}  // namespace kvd::server
