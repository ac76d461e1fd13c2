#include "server/recovery/succession.h"

#include <algorithm>
#include <utility>

#include "absl/strings/str_join.h"
#include "base/io_error.h"
#include "base/mutant.h"
#include "base/strings.h"
#include "server/membership/member_files.h"
#include "server/restore/restored_member.h"
#include "storage/store.h"

namespace kvd::server {
namespace {

bool BeganLater(const kvdpb::Standing& a, const kvdpb::Standing& b) {
  return std::pair(a.succession().revision(), a.history()) >
         std::pair(b.succession().revision(), b.history());
}

// A forced cluster and a restore by etcdutl inherit the record of an earlier history.
bool BeganWithRecovery(const kvdpb::Standing& member) {
  return member.history() != 0 && member.succession().history() == member.history();
}

}  // namespace

Succession SuccessionIn(const storage::Store& store, uint64_t cluster_id) {
  std::string bytes;
  Succession succession;
  const bool is_own = store.GetTable(storage::Table::kCluster, kSuccessionKey, &bytes) &&
                      succession.ParseFromString(bytes) && succession.cluster_id() == cluster_id;
  return is_own ? succession : Succession();
}

bool Supersedes(const Succession& succession, uint64_t history) {
  return std::count(succession.superseded().begin(), succession.superseded().end(), history) > 0;
}

bool SharePredecessor(const Succession& a, const Succession& b) {
  return std::any_of(a.superseded().begin(), a.superseded().end(),
                     [&b](uint64_t history) { return Supersedes(b, history); });
}

void AddFormerMembers(const FailoverRecord& record, Succession& succession) {
  const auto add = [](auto& list, const auto& value) {
    if (std::find(list.begin(), list.end(), value) == list.end()) *list.Add() = value;
  };
  for (const FailoverRecord::Former& former : record.former()) {
    add(*succession.mutable_superseded(), former.history());
    const bool survives = former.survives() && former.history() == record.former().rbegin()->history();
    if (survives) succession.set_survivors_history(former.history());
    for (const std::string& url : former.peer_urls()) {
      add(*succession.mutable_peer_urls(), url);
      if (survives) add(*succession.mutable_survivor_urls(), url);
    }
  }
}

bool Yields(const kvdpb::Standing& own, const kvdpb::Standing& other) {
  if (own.history() == 0 || own.history() == other.history()) return false;
  const Succession& ours = own.succession();
  const Succession& theirs = other.succession();
  const bool same_id = own.cluster_id() == other.cluster_id();
  const bool is_related = same_id || SharePredecessor(ours, theirs) || Supersedes(ours, other.history());
  if (other.is_tentative()) return own.is_tentative() && is_related && BeganLater(other, own);
  if (own.is_tentative() && is_related && other.has_leader()) return true;
  if (Supersedes(theirs, own.history())) return !KVD_MUTANT("superseded_member_serves");
  if (Supersedes(ours, other.history())) return false;
  // The ID alone does not tell, because unrelated stores of the library can share it.
  const bool same_source = ours.source_revision() != 0 && theirs.source_revision() != 0 &&
                           ours.source_history() == theirs.source_history();
  const bool are_rivals = SharePredecessor(ours, theirs) || (same_id && same_source);
  return are_rivals && BeganWithRecovery(own) && BeganWithRecovery(other) && BeganLater(other, own);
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

std::string FailoverMessage(const FailoverRecord& record) {
  if (record.state() == FailoverRecord::PENDING) return "`kvctl failover` has chosen this member";
  const std::string other = absl::StrJoin(record.successor_urls(), ",");
  if (record.is_tentative()) {
    return base::StrCat("the recovery of this member was cancelled, because the member at ", other,
                        " has a quorum or was recovered too. ",
                        record.is_restored() ? "" : "This member may have writes that the other one lacks. ",
                        "If that cluster has the wrong data, stop its "
                        "members, and repeat the recovery on one machine");
  }
  return base::StrCat(
      "the cluster has failed over to the member at ", other,
      ", or was recovered there, and the data of this member may have writes that the cluster lacks");
}

FailoverRecord PendingFailover(FailoverRecord record, const std::vector<Member>& members, uint64_t own_id,
                               uint64_t history, const std::set<uint64_t>& survivors) {
  if (record.state() == FailoverRecord::PENDING) return record;
  record.set_before(record.SerializeAsString());
  record.set_state(FailoverRecord::PENDING);
  record.set_is_restored(false);
  record.set_voters(std::ranges::count(members, false, &Member::is_learner));
  // The members of earlier failovers stay, because kvd 0.4 and 0.5 have no other record of them.
  for (const Member& member : members) {
    if (member.id == own_id) continue;
    FailoverRecord::Former& former = *record.add_former();
    for (const std::string& url : member.peer_urls) former.add_peer_urls(url);
    former.set_history(history);
    former.set_survives(survivors.contains(member.id));
  }
  return record;
}

}  // namespace kvd::server
