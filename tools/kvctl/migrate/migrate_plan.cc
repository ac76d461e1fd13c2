#include "migrate/migrate_plan.h"

#include <algorithm>

#include "absl/strings/str_join.h"
#include "base/json.h"
#include "base/strings.h"
#include "go_format.h"
#include "members/member_changes.h"
#include "server/membership/version.h"

namespace kvd::ctl {
namespace {

using etcdserverpb::Member;
using server::Version;
using Kind = MigrateStep::Kind;

constexpr Version kOldestEtcd{3, 5, 0};
// Members of earlier releases of 3.5 can skip or refuse entries of the log after a crash or a received snapshot. A new
// member would copy the data of one of them.
constexpr Version kOldestSafeEtcd{3, 5, 6};
// So many that one can be missing.
constexpr size_t kFewestMembers = 3;
// etcd's quota if no flag sets one. Close to it, the new etcd needs a larger one to take the data.
constexpr int64_t kEtcdsQuota = int64_t{2} << 30;
constexpr int64_t kGibibyte = int64_t{1} << 30;

std::string Label(const MigrateMember& member) {
  return member.listed.name().empty() ? Hex(member.listed.id()) : member.listed.name();
}

// 0.0.0 for a text that is not a version.
Version VersionOf(std::string_view text) {
  return server::ParseVersion(text).value_or(Version{});
}

std::vector<const MigrateMember*> Voters(const MigrateState& state) {
  std::vector<const MigrateMember*> voters;
  for (const MigrateMember& member : state.members) {
    if (!member.listed.islearner()) voters.push_back(&member);
  }
  return voters;
}

// Why a member cannot leave now; empty if it can. All others must be healthy, so that the quorum stays.
std::string ProblemWithout(const MigrateState& state, uint64_t leaving) {
  if (state.leader == 0) return "the cluster has no leader";
  for (const MigrateMember* voter : Voters(state)) {
    if (voter->listed.id() != leaving && !voter->problem.empty()) {
      return base::StrCat(Label(*voter), " ", voter->problem);
    }
  }
  return "";
}

// A healthy voter to lead instead of `leaving`, if possible one that stays in the cluster.
uint64_t NextLeader(const MigrateState& state, uint64_t leaving, ServerProgram to) {
  uint64_t found = 0;
  for (const MigrateMember* voter : Voters(state)) {
    if (voter->listed.id() == leaving || !voter->problem.empty()) continue;
    if (found == 0 || voter->program == to) found = voter->listed.id();
  }
  return found;
}

// Whether the cluster's version would rise above that of `leaving` when it is gone. Members of its version
// could not join any more.
bool IsLastOfItsVersion(const MigrateState& state, const MigrateMember& leaving) {
  if (state.version.empty() || !state.downgrade_target.empty()) return false;
  const Version current = VersionOf(state.version).Cluster();
  return std::all_of(state.members.begin(), state.members.end(), [&](const MigrateMember& member) {
    return member.listed.id() == leaving.listed.id() ||
           (member.program == ServerProgram::kKvd && VersionOf(member.version).Cluster() > current);
  });
}

MigrateStep RemoveOld(const MigrateState& state, const MigrateMember& old, ServerProgram to) {
  const uint64_t id = old.listed.id();
  const bool runs = old.program != ServerProgram::kUnknown;
  if (runs && (state.replacement->to != to || old.program == to || state.members.size() < kFewestMembers)) {
    return {Kind::kForget};
  }
  if (std::string problem = ProblemWithout(state, id); !problem.empty()) {
    return {Kind::kWait, 0, 0, std::move(problem)};
  }
  if (state.leader == id) return {Kind::kMoveLeader, id, NextLeader(state, id, to)};
  if (to == ServerProgram::kKvd && IsLastOfItsVersion(state, old)) return {Kind::kKeepVersion, id};
  return {runs ? Kind::kStopOld : Kind::kRemove, id};
}

MigrateStep ContinueReplacement(const MigrateState& state, ServerProgram to) {
  if (const MigrateMember* old = state.Find(state.replacement->old.id())) return RemoveOld(state, *old, to);
  const MigrateMember* added = state.NewMember();
  if (added == nullptr) return {Kind::kAdd};
  const uint64_t id = added->listed.id();
  if (!added->listed.islearner()) {
    // A learner may be promoted while it still has a tenth of the log to apply.
    if (!added->problem.empty()) {
      return {Kind::kCatchUp, id, 0, base::StrCat(Label(*added), " ", added->problem)};
    }
    if (std::string problem = ProblemWithout(state, id); !problem.empty()) {
      return {Kind::kWait, 0, 0, std::move(problem)};
    }
    return {Kind::kFinish, id};
  }
  // A member must not continue with an empty data directory under an ID that has had data.
  const ServerProgram wrong =
      added->program == ServerProgram::kUnknown ? state.replacement->to : added->program;
  if (wrong != to) return {Kind::kDrop, id};
  return {added->program == ServerProgram::kUnknown ? Kind::kStart : Kind::kPromote, id};
}

// What must be in order before the next member is replaced.
MigrateStep CheckCluster(const MigrateState& state, ServerProgram to) {
  const auto stop = [](std::string reason) { return MigrateStep{Kind::kStop, 0, 0, std::move(reason)}; };
  if (!state.alarms.empty()) {
    return stop(base::StrCat("there is an alarm: ", absl::StrJoin(state.alarms, ", "),
                             "; end its cause, then call `kvctl alarm disarm`"));
  }
  for (const MigrateMember& member : state.members) {
    if (member.listed.islearner()) {
      return stop(base::StrCat(Label(member), " is a learner; promote or remove it"));
    }
    if (member.program == ServerProgram::kEtcd && VersionOf(member.version) < kOldestEtcd) {
      return stop(base::StrCat(Label(member), " runs etcd ", member.version,
                               "; kvd joins clusters of etcd 3.5 or newer, so upgrade etcd first"));
    }
    if (member.program == ServerProgram::kEtcd && to == ServerProgram::kKvd &&
        VersionOf(member.version) < kOldestSafeEtcd) {
      return stop(base::StrCat(Label(member), " runs etcd ", member.version,
                               ", whose members can silently get different data; install etcd 3.5.33 or a "
                               "later 3.5 on all members first"));
    }
  }
  // Also if the cluster's version is still older: it rises as soon as the last older member has left.
  for (const MigrateMember& member : state.members) {
    const Version newest = server::ServerVersion().Cluster();
    if (to == ServerProgram::kKvd && member.program == ServerProgram::kEtcd &&
        VersionOf(member.version).Cluster() > newest) {
      return stop(base::StrCat(Label(member), " runs etcd ", member.version,
                               ", and this kvd joins clusters up to etcd ", newest.major, ".", newest.minor,
                               "; use a newer kvd, or downgrade etcd first"));
    }
  }
  if (!state.downgrade_target.empty() && state.downgrade_target != state.version) {
    return stop(base::StrCat("a downgrade to ", state.downgrade_target,
                             " is in progress; complete it, or call `kvctl downgrade cancel`"));
  }
  if (state.members.size() < kFewestMembers && !MembersToReplace(state, to).empty()) {
    return stop(base::StrCat(
        "the cluster has ", state.members.size(), " members and would stop without one of them; it needs 3",
        to == ServerProgram::kKvd
            ? ". Instead, stop etcd and start kvd on its data directory (docs/migrating.md)"
            : ". Instead, stop kvd and use `kvutl export` (docs/migrating.md)"));
  }
  if (const std::string problem = ProblemWithout(state, 0); !problem.empty()) {
    return {Kind::kWait, 0, 0, base::StrCat(problem, "; every member must be healthy first")};
  }
  return {Kind::kDone};
}

}  // namespace

std::string_view ProgramName(ServerProgram program) {
  switch (program) {
    case ServerProgram::kUnknown:
      return "unknown";
    case ServerProgram::kEtcd:
      return "etcd";
    case ServerProgram::kKvd:
      return "kvd";
  }
  return "";
}

std::string ReplacementToJson(const Replacement& replacement) {
  const Member& old = replacement.old;
  std::vector<std::string> members(replacement.members.size());
  std::transform(replacement.members.begin(), replacement.members.end(), members.begin(), Hex);
  return base::Json{
      {"to", ProgramName(replacement.to)},
      {"cluster", Hex(replacement.cluster_id)},
      {"history", Hex(replacement.epoch)},
      {"members", members},
      {"id", Hex(old.id())},
      {"name", old.name()},
      {"peerURLs", std::vector<std::string>(old.peerurls().begin(), old.peerurls().end())},
      {"clientURLs", std::vector<std::string>(old.clienturls().begin(), old.clienturls().end())}}
      .dump(-1, ' ', false, base::Json::error_handler_t::replace);
}

absl::StatusOr<Replacement> ReplacementFromJson(std::string_view json) {
  const absl::StatusOr<base::Json> value = base::ParseJson(json);
  if (!value.ok()) return value.status();
  const absl::Status bad = absl::InvalidArgumentError("not the JSON that kvctl migrate writes");
  const auto text = [&](const char* key) {
    return value->is_object() && value->contains(key) && (*value)[key].is_string()
               ? (*value)[key].get<std::string>()
               : "";
  };
  Replacement result;
  const std::string to = text("to");
  if (to != ProgramName(ServerProgram::kKvd) && to != ProgramName(ServerProgram::kEtcd)) return bad;
  result.to = to == ProgramName(ServerProgram::kKvd) ? ServerProgram::kKvd : ServerProgram::kEtcd;
  const absl::StatusOr<uint64_t> id = ParseGoUint(text("id"), 16);
  if (!id.ok() || text("name").empty()) return bad;
  result.old.set_id(*id);
  result.old.set_name(text("name"));
  for (const char* key : {"peerURLs", "clientURLs"}) {
    if (!value->contains(key) || !(*value)[key].is_array()) return bad;
    for (const base::Json& url : (*value)[key]) {
      if (!url.is_string()) return bad;
      *(key[0] == 'p' ? result.old.add_peerurls() : result.old.add_clienturls()) = url.get<std::string>();
    }
  }
  if (result.old.peerurls().empty()) return bad;
  if (!value->contains("cluster")) return result;
  const absl::StatusOr<uint64_t> cluster = ParseGoUint(text("cluster"), 16);
  const absl::StatusOr<uint64_t> epoch = ParseGoUint(text("history"), 16);
  if (!cluster.ok() || !epoch.ok() || !value->contains("members") || !(*value)["members"].is_array())
    return bad;
  result.cluster_id = *cluster;
  result.epoch = *epoch;
  for (const base::Json& member : (*value)["members"]) {
    const absl::StatusOr<uint64_t> other =
        ParseGoUint(member.is_string() ? member.get<std::string>() : "", 16);
    if (!other.ok()) return bad;
    result.members.push_back(*other);
  }
  return result;
}

const MigrateMember* MigrateState::Find(uint64_t id) const {
  for (const MigrateMember& member : members) {
    if (member.listed.id() == id) return &member;
  }
  return nullptr;
}

const MigrateMember* MigrateState::NewMember() const {
  if (!replacement.has_value()) return nullptr;
  const auto& urls = replacement->old.peerurls();
  for (const MigrateMember& member : members) {
    if (member.listed.id() == replacement->old.id()) continue;
    for (const std::string& url : member.listed.peerurls()) {
      if (std::find(urls.begin(), urls.end(), url) != urls.end()) return &member;
    }
  }
  return nullptr;
}

Replacement ReplacementOf(const MigrateState& state, const Member& old, ServerProgram to) {
  Replacement replacement{to, old, state.cluster_id, state.epoch};
  for (const MigrateMember& member : state.members) replacement.members.push_back(member.listed.id());
  return replacement;
}

MigrateStep NextMigrateStep(const MigrateState& state, ServerProgram to) {
  if (!state.refusal.empty()) return {Kind::kStop, 0, 0, state.refusal};
  if (state.replacement.has_value()) return ContinueReplacement(state, to);
  if (MigrateStep step = CheckCluster(state, to); step.kind != Kind::kDone) return step;
  const std::vector<const MigrateMember*> left = MembersToReplace(state, to);
  // A member of etcd reports the downgrade to new members. They then refuse the cluster's version.
  // A member of kvd must not cancel it, because kvd also stores a request to raise the version. A snapshot
  // could take that request into etcd's database, where it would stay until the next takeover.
  const auto etcd = std::ranges::find(state.members, ServerProgram::kEtcd, &MigrateMember::program);
  if (to == ServerProgram::kEtcd && !state.downgrade_target.empty() && etcd != state.members.end()) {
    return {Kind::kFreeVersion, etcd->listed.id()};
  }
  if (left.empty()) return {Kind::kDone};
  return {Kind::kBegin, left.front()->listed.id()};
}

std::vector<const MigrateMember*> MembersToReplace(const MigrateState& state, ServerProgram to) {
  std::vector<const MigrateMember*> left;
  for (const MigrateMember& member : state.members) {
    if (member.program != to) left.push_back(&member);
  }
  std::sort(left.begin(), left.end(), [&](const MigrateMember* a, const MigrateMember* b) {
    const bool a_leads = a->listed.id() == state.leader, b_leads = b->listed.id() == state.leader;
    return a_leads != b_leads ? b_leads : Label(*a) < Label(*b);
  });
  return left;
}

std::vector<std::string> StartFlags(const MigrateState& state, const Member& old, ServerProgram to) {
  MemberChanges::Members members;
  int64_t data_bytes = 0;
  uint64_t id = old.id();
  const MigrateMember* successor = state.NewMember();
  if (successor != nullptr) id = successor->listed.id();
  for (const MigrateMember& member : state.members) {
    *members.Add() = member.listed;
    data_bytes = std::max(data_bytes, member.data_bytes);
  }
  std::vector<std::string> flags = {
      base::StrCat("--name=", old.name()),
      base::StrCat("--initial-advertise-peer-urls=", absl::StrJoin(old.peerurls(), ",")),
      base::StrCat("--advertise-client-urls=", absl::StrJoin(old.clienturls(), ",")),
      base::StrCat("--initial-cluster=", MemberChanges::InitialCluster(members, id, old.name())),
      "--initial-cluster-state=existing"};
  if (to == ServerProgram::kEtcd && data_bytes > kEtcdsQuota / 2) {
    flags.push_back(
        base::StrCat("--quota-backend-bytes=", (2 * data_bytes + kGibibyte - 1) / kGibibyte * kGibibyte));
  }
  return flags;
}

}  // namespace kvd::ctl
