#include "service_phase.h"

#include <google/protobuf/message.h>

#include <algorithm>
#include <optional>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "base/sites.h"
#include "etcdserverpb/rpc.pb.h"
#include "tables.h"

namespace kvd::sim {

using base::Nanos;
using server::Member;
using std::chrono::milliseconds;
using std::chrono::seconds;

namespace {

constexpr Nanos kLoad = seconds(4);
constexpr Nanos kPause = milliseconds(10);
// Membership changes of the nemesis that are in progress take up to three seconds.
constexpr Nanos kChangesEnd = seconds(4);
// The load while a new member catches up. A leader releases only whole segments, and decides that at its ticks. So a
// snapshot must last for several ticks and segments, or no entry could be lost.
constexpr int kCatchUpTicks = 12;
constexpr int kSnapshotTicks = 3;
constexpr int kPutsPerTick = 16;
constexpr size_t kPutBytes = 600;

}  // namespace

Swarm ServicePhase::Faults(const Swarm& swarm) {
  Swarm faults;
  faults.seed = swarm.seed + 1;
  faults.cluster = swarm.cluster;
  faults.down_for = milliseconds(300);
  if (swarm.seed % 4 == 0) return faults;
  faults.kill_every = faults.crash_every = faults.transfer_every = seconds(2);
  faults.member_change_every = seconds(1);
  faults.hasty_changes = true;
  return faults;
}

ServicePhase::ServicePhase(SimCluster& cluster, const Swarm& swarm, Verdict& verdict, Note note,
                           Advance advance, const std::set<size_t>& damaged)
    : cluster_(cluster),
      swarm_(Faults(swarm)),
      verdict_(verdict),
      note_(note),
      advance_(std::move(advance)),
      clients_(cluster, swarm.seed, verdict, note),
      nemesis_(cluster, swarm_, verdict, note) {
  nemesis_.ExpectDamaged(damaged);
  for (size_t i = 0; i < cluster.size(); ++i) {
    if (cluster.booted(i) && !cluster.alive(i)) nemesis_.LeaveDown(i);
  }
}

void ServicePhase::Run() {
  note_("clients send arbitrary requests");
  clients_.Start(kPause);
  nemesis_.Start();
  advance_(kLoad, nullptr);
  nemesis_.Stop();
  clients_.Stop();
  cluster_.Heal();
  // Some seeds let one entry at a time be on its way, and messages that overtake one another are sent again. A new
  // member would then take too long with a slow network.
  cluster_.SetNetwork(0, 0, swarm_.cluster.min_delay, swarm_.cluster.min_delay);
  advance_(kChangesEnd, nullptr);
  const bool whole = Recover("after arbitrary requests") && CheckCalls() && Compare() && RestartAll() &&
                     Compare() && ReplaceOne() && Compare() && CheckService();
  if (whole) note_("all members have survived the requests");
}

bool ServicePhase::Persist(const std::string& what, const std::function<void()>& attempt,
                           const std::function<bool()>& done) {
  Nanos next{0};
  const bool ended = advance_(Patience(), [&] {
    if (done()) return true;
    if (Now() >= next) {
      next = Now() + seconds(1);
      attempt();
    }
    return false;
  });
  if (!ended)
    verdict_.Fail("liveness", absl::StrCat("not within the budget: ", what, "; ", cluster_.Describe()));
  return ended;
}

bool ServicePhase::Recover(const std::string& when) {
  nemesis_.RestoreAll({});
  if (!Persist(
          absl::StrCat("all members follow one leader ", when), [this] { Repair(); },
          [this] { return cluster_.MembersInStep().has_value(); })) {
    return false;
  }
  return nemesis_.RestoreAll(*cluster_.MembersInStep());  // ends processes that are no longer members
}

// Does what an operator would do: starts members that are down, ends processes that are no longer members, and
// removes members that clients have added and nobody has started.
void ServicePhase::Repair() {
  const std::optional<size_t> leader = cluster_.Leader();
  if (!leader) return;
  std::vector<uint64_t> members;
  for (const Member& member : cluster_.node(*leader).cluster().View()->Members()) {
    bool exists = false;
    for (size_t i = 0; i < cluster_.size(); ++i) exists = exists || cluster_.id(i) == member.id;
    members.push_back(member.id);
    if (exists) continue;
    note_("removing a member that was never started");
    cluster_.node(*leader).members().Remove(member.id, Noted());
  }
  nemesis_.RestoreAll(members);
}

// For membership changes: the next attempt follows an error.
server::MembershipChanges::Callback ServicePhase::Noted() {
  return [this](Error error, const std::vector<Member>&) {
    if (error != Error::kOk) note_(std::string(ErrorText(error)));
  };
}

bool ServicePhase::CheckCalls() {
  if (!advance_(Patience(), [this] { return clients_.AllAnswered() && clients_.AllForgotten(); })) {
    verdict_.Fail("services", "not answered, or not forgotten: " + clients_.DescribeOpenCalls());
  }
  return !verdict_.failed();
}

bool ServicePhase::Compare() {
  // An entry may have been committed since.
  if (!Persist(
          "all members have applied the same", [this] { Repair(); },
          [this] { return cluster_.MembersInStep().has_value(); })) {
    return false;
  }
  std::optional<storage::HashResult> first;
  for (size_t i = 0; i < cluster_.size(); ++i) {
    if (!cluster_.alive(i)) continue;
    const storage::HashResult hash = cluster_.node(i).store().HashKv(0);
    if (!first) first = hash;
    if (hash.hash == first->hash && hash.error == first->error) continue;
    verdict_.Fail("hash",
                  absl::StrCat("at revision ", hash.hash_revision, " compacted at ", hash.compact_revision,
                               " member ", i, " hashes to ", hash.hash, ", another at ", first->hash_revision,
                               " compacted at ", first->compact_revision, " to ", first->hash));
  }
  CompareTables(cluster_, verdict_);
  return !verdict_.failed();
}

bool ServicePhase::RestartAll() {
  note_("all members restart");
  for (size_t i = 0; i < cluster_.size(); ++i) {
    if (!cluster_.alive(i)) continue;
    i % 2 == 0 ? cluster_.Kill(i) : cluster_.Crash(i);
  }
  return Recover("after a restart");
}

bool ServicePhase::IsMember(size_t member) {
  const std::optional<size_t> leader = cluster_.Leader();
  return leader && cluster_.node(*leader).cluster().View()->Find(cluster_.id(member)) != nullptr;
}

bool ServicePhase::Remove(size_t member) {
  const bool removed = Persist(
      "a member is removed",
      [&] {
        const std::optional<size_t> leader = cluster_.Leader();
        if (!leader) return;
        cluster_.node(*leader).members().Remove(cluster_.id(member), Noted());
      },
      [&] { return cluster_.Leader().has_value() && !IsMember(member); });
  if (removed && cluster_.alive(member)) cluster_.Kill(member);
  return removed;
}

// A place for a new member: that of a voter, which is removed if the others can go on without it, or one that no
// member has.
std::optional<size_t> ServicePhase::FreeSlot(size_t leader) {
  std::optional<size_t> free;
  std::vector<size_t> voters;
  for (size_t i = 0; i < cluster_.size(); ++i) {
    if (!IsMember(i)) {
      free = i;
    } else if (i != leader && !cluster_.node(i).own_membership().is_learner()) {
      voters.push_back(i);
    }
  }
  if (voters.size() < 2) return free;
  const size_t victim = voters[swarm_.seed % voters.size()];
  if (!Remove(victim)) return std::nullopt;
  return victim;
}

// While authentication is on, the puts are refused. They are entries of the log nevertheless.
void ServicePhase::PutSoon(int count) {
  if (count == 0) return;
  if (const std::optional<size_t> leader = cluster_.Leader())
    cluster_.Put(*leader, "load", std::to_string(count) + std::string(kPutBytes, 'x'));
  cluster_.wire().PostAfter(swarm_.cluster.node.heartbeat / kPutsPerTick,
                            [this, count] { PutSoon(count - 1); });
}

bool ServicePhase::ReplaceOne() {
  std::optional<size_t> leader = cluster_.Leader();
  if (!leader) return Recover("before a new member joins");
  const std::optional<size_t> slot = FreeSlot(*leader);
  if (!slot || verdict_.failed()) return !verdict_.failed();
  note_(absl::StrCat("a new member takes the place ", *slot));
  const Member member = cluster_.Joining(*slot, /*learner=*/false);
  const bool added = Persist(
      "a new member is added",
      [&] {
        leader = cluster_.Leader();
        if (leader) cluster_.node(*leader).members().Add(member, Noted());
      },
      [&] {
        // The cluster may need the vote of the new member, so it may have no leader until that starts.
        for (size_t i = 0; i < cluster_.size(); ++i) {
          if (cluster_.alive(i) && cluster_.node(i).cluster().View()->Find(member.id) != nullptr) leader = i;
        }
        return leader && cluster_.alive(*leader) &&
               cluster_.node(*leader).cluster().View()->Find(member.id) != nullptr;
      });
  if (!added) return false;
  const absl::Status started = cluster_.BootJoined(*slot, cluster_.node(*leader).cluster().View()->Members());
  if (!started.ok())
    verdict_.Fail("restart", absl::StrCat("a new member: ", std::string(started.ToString())));
  nemesis_.TakeNew(*slot);
  const Nanos tick = swarm_.cluster.node.heartbeat;
  cluster_.SetSnapshotTime(kSnapshotTicks * tick);
  PutSoon(kCatchUpTicks * kPutsPerTick);
  advance_(kCatchUpTicks * tick, nullptr);
  if (!Recover("after a new member has joined")) return false;
  const int snapshots = cluster_.snapshots_received(*slot);
  if (snapshots > 0) KVD_PROBE("services/member built from a snapshot");
  // A leader keeps the log behind a snapshot for a follower that it hears from.
  if (swarm_.cluster.node.settings.catch_up_time > seconds(5) && snapshots > 2) {
    verdict_.Fail("catch-up", absl::StrCat("a new member has needed ", snapshots, " snapshots"));
  }
  return !verdict_.failed();
}

std::optional<std::string> ServicePhase::Ask(size_t member, const std::string& method,
                                             const google::protobuf::Message& request,
                                             const support::FakeMetadata& metadata, std::string* why) {
  const std::shared_ptr<support::FakeUnaryCall> call =
      clients_.Send(member, "/etcdserverpb." + method, request.SerializeAsString(), metadata);
  const bool answered = advance_(seconds(20), [&] { return call->finished(); });
  if (answered && call->code() == net::StatusCode::kOk) return call->reply();
  *why = absl::StrCat(method, ": ", answered ? call->error() : "no answer");
  return std::nullopt;
}

bool ServicePhase::Serves(size_t member, std::string* why) {
  support::FakeMetadata metadata;
  if (cluster_.node(member).auth().enabled()) {
    etcdserverpb::AuthenticateRequest login;
    login.set_name(std::string(ArbitraryRequests::kRoot));
    login.set_password(std::string(ArbitraryRequests::kRootPassword));
    const std::optional<std::string> reply = Ask(member, "Auth/Authenticate", login, {}, why);
    etcdserverpb::AuthenticateResponse token;
    if (!reply || !token.ParseFromString(*reply)) return false;
    metadata["token"] = token.token();
    KVD_PROBE("services/served with a token");
  }
  for (const server::Alarm& alarm : cluster_.node(member).alarms().List(server::AlarmType::kNone)) {
    etcdserverpb::AlarmRequest disarm;
    disarm.set_action(etcdserverpb::AlarmRequest::DEACTIVATE);
    disarm.set_memberid(alarm.member);
    disarm.set_alarm(static_cast<etcdserverpb::AlarmType>(alarm.type));
    if (!Ask(member, "Maintenance/Alarm", disarm, metadata, why)) return false;
  }
  etcdserverpb::PutRequest put;
  put.set_key("ordinary");
  put.set_value(absl::StrCat("of member ", member));
  if (!Ask(member, "KV/Put", put, metadata, why)) return false;
  etcdserverpb::RangeRequest range;
  range.set_key(put.key());
  const std::optional<std::string> reply = Ask(member, "KV/Range", range, metadata, why);
  etcdserverpb::RangeResponse read;
  if (!reply || !read.ParseFromString(*reply)) return false;
  *why = "a read does not return what was put";
  return read.kvs_size() == 1 && read.kvs(0).value() == put.value();
}

bool ServicePhase::CheckService() {
  for (size_t i = 0; i < cluster_.size(); ++i) {
    // Another attempt follows an error, because an election may just end.
    std::string why;
    for (int tries = 0; tries < 5 && !verdict_.failed(); ++tries) {
      if (!cluster_.takes_requests(i)) break;
      if (Serves(i, &why)) break;
      advance_(seconds(1), nullptr);
      if (tries == 4) verdict_.Fail("services", absl::StrCat("member ", i, " does not serve: ", why));
    }
  }
  return !verdict_.failed();
}

}  // namespace kvd::sim
