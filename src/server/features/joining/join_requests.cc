#include "server/features/joining/join_requests.h"

#include <algorithm>
#include <optional>
#include <utility>

#include "absl/strings/ascii.h"
#include "absl/strings/escaping.h"
#include "absl/strings/str_join.h"
#include "base/json.h"
#include "base/log.h"
#include "base/strings.h"
#include "server/auth/password.h"
#include "server/config/url.h"
#include "server/membership/memory_mark.h"
#include "server/membership/read_replicas.h"
#include "server/node/cluster/silent_peers.h"
#include "server/recovery/intersect.h"

namespace kvd::server {
namespace {

// The URLs go into the log and into every snapshot, and the body is parsed on the thread of the peers' sockets.
constexpr size_t kMaxJoinBodyBytes = 4096;
// A learner that has just been added connects within this time.
constexpr base::Nanos kLearnerPatience = std::chrono::seconds(10);

// The program kvd sends no token.
bool HasOtherToken(const std::string& body, const std::string& token) {
  const base::Json request = base::ParseJson(body).value_or(base::Json());
  const auto theirs = request.find(kJoinTokenField);
  return !token.empty() && theirs != request.end() && *theirs != absl::BytesToHexString(token);
}

// Empty if the field is missing, or not hexadecimal.
std::string HexField(const std::string& body, const char* name) {
  const base::Json request = base::ParseJson(body).value_or(base::Json());
  const auto field = request.find(name);
  if (field == request.end() || !field->is_string()) return "";
  const std::string hex = field->get<std::string>();
  return std::ranges::all_of(hex, absl::ascii_isxdigit) ? absl::HexStringToBytes(hex) : "";
}

PeerAnswer DemandForLogin(const Member& sender, const Member* known) {
  return {401,
          base::StrCat(
              "authentication is on, so a member needs a peer certificate of the cluster's CA, or root's "
              "password: set --join-password or ETCD_JOIN_PASSWORD, or in libkvd `user` "
              "and `password`. Or first run ",
              known == nullptr ? "" : base::StrCat("`kvctl member remove ", base::HexId(known->id), "` and "),
              "`kvctl member add NAME --learner --peer-urls=", absl::StrJoin(sender.peer_urls, ","), "`")};
}

PeerAnswer AnswerOf(Error error, const std::vector<Member>& members) {
  if (error == Error::kOk) return {200, MembersToJson(members)};
  if (error == Error::kMemberNotLearner) return {412, "it is a voter; start it without --read-replica"};
  return {error == Error::kReadReplicasNotSupported ? 412 : 503, std::string(ErrorText(error))};
}

std::string WhyUnhealthy(const ClusterView& view, const PeerNetwork& network) {
  std::string why(ErrorText(Error::kUnhealthy));
  for (const auto& [id, member] : view.members) {
    if (member.is_learner || id == view.local_id || network.ActiveSince(id)) continue;
    base::StrAppend(&why, "; the voter ", base::HexId(id), " at ", absl::StrJoin(member.peer_urls, ","),
                    " is not connected: start it, or remove it if it is lost");
  }
  return why;
}

PeerAnswer NoMajorityAnswer(Error error) {
  return {503, base::StrCat("it reaches no majority of the members (", ErrorText(error), ")")};
}

// A voter in memory never returns, so a second voter would lose its quorum for good.
std::optional<PeerAnswer> RefusalOfSecondVoter(const ClusterView& view) {
  const std::vector<Member> members = view.Members();
  if (std::ranges::count(members, false, &Member::is_learner) != 1) return std::nullopt;
  const Member& voter = *std::ranges::find(members, false, &Member::is_learner);
  if (voter.client_urls.empty()) return PeerAnswer{503, "it is starting"};
  if (std::ranges::count(voter.client_urls, kInMemoryMark) == 0) return std::nullopt;
  return PeerAnswer{
      412,
      "the store is in memory, and admits no second voter. Give its first member a data directory, "
      "or join without one"};
}

}  // namespace

void JoinRequests::Serve(const PeerRequest& request, PeerReceiver::Respond respond) {
  if (request.method != "POST") return respond({405, "Method Not Allowed\n"});
  if (request.body.size() > kMaxJoinBodyBytes) return respond({413, "the peer URLs are too long"});
  absl::StatusOr<Member> sender = MemberFromJson(request.body);
  if (initial_members_.members.empty() && !initial_members_.is_open &&
      !(sender.ok() && failover_.Awaits(sender->peer_urls))) {
    return respond({403, "the running member was not started with --initial-cluster-state=auto"});
  }
  if (failover_.is_tentative()) return respond({503, "it was recovered, and does not serve yet"});
  if (HasOtherToken(request.body, initial_members_.token))
    return respond({412, "the store has another cluster_token"});
  const absl::StatusOr<Urls> urls =
      sender.ok() ? ParseUrls(sender->peer_urls) : absl::StatusOr<Urls>(sender.status());
  if (!urls.ok()) return respond({400, std::string(urls.status().message())});
  sender->peer_urls = ToStrings(*urls);
  sender->is_read_replica = request.path == kJoinAsReplicaPath;
  // Its machine would make a rehearsal one of the cluster's own recoveries, which stops the cluster.
  if (const Succession succession = failover_.succession();
      succession.is_elsewhere() && Intersect(succession.peer_urls(), sender->peer_urls) &&
      !Intersect(succession.home_urls(), sender->peer_urls) &&
      base::ParseJson(request.body).value_or(base::Json()).contains(kJoinUnlistedField) &&
      !failover_.Awaits(sender->peer_urls) &&
      FindByPeerUrls(*cluster_.View(), sender->peer_urls) == nullptr) {
    return respond(
        {503,
         "it was recovered at an address that the settings of this member do not name. To join that "
         "side, name it in the cluster file or in --initial-cluster, or run `kvctl member add` there"});
  }
  // This member's view of the cluster may be out of date.
  access_.LinearizableRead(
      [this, joiner = *std::move(sender), has_certificate = request.has_certificate,
       login = Login{HexField(request.body, kJoinUserField), HexField(request.body, kJoinPasswordField)},
       respond = std::move(respond)](Error error) mutable {
        if (error != Error::kOk) return respond(NoMajorityAnswer(error));
        if (!auth_.enabled() || has_certificate || WasAdded(joiner)) return Admit(joiner, std::move(respond));
        if (!login.password.empty()) return AdmitWithLogin(joiner, std::move(login), std::move(respond));
        respond(DemandForLogin(joiner, FindByPeerUrls(*cluster_.View(), joiner.peer_urls)));
      });
}

// The survivors of a failover count as added, because an administrator has named them.
bool JoinRequests::WasAdded(const Member& sender) const {
  const std::shared_ptr<const ClusterView> view = cluster_.View();
  if (const Member* known = FindByPeerUrls(*view, sender.peer_urls))
    return !HasRun(known) && std::ranges::is_permutation(known->peer_urls, sender.peer_urls);
  if (std::ranges::all_of(sender.peer_urls,
                          [this](const std::string& url) { return failover_.Awaits({url}); }))
    return true;
  const base::MutexLock lock(mutex_);
  const auto vacated = vacated_.find(sender.id);
  return vacated != vacated_.end() && vacated->second == sender.peer_urls;
}

void JoinRequests::AdmitWithLogin(const Member& sender, Login login, PeerReceiver::Respond respond) {
  if (is_hashing_.exchange(true)) return respond({503, "it is checking the login of another member"});
  passwords_.Post([this, sender, login = std::move(login), respond = std::move(respond)]() mutable {
    const ErrorOr<AuthStore::Password> stored = auth_.PasswordOf(login.user);
    const bool is_admin = stored.ok() && auth_.HasRole(login.user, "root");
    const bool matches = is_admin && PasswordMatches(login.password, stored->hash);
    is_hashing_ = false;
    if (matches) return Admit(sender, std::move(respond));
    if (is_admin) KVD_LOG(kWarn, "refusing a join with a wrong password", {"user", login.user});
    respond(
        {412, base::StrCat(
                  "authentication is on, and the password is wrong, or its user lacks the role root. Correct "
                  "--join-user and --join-password, or in libkvd `user` and `password`",
                  login.password.ends_with('\n')
                      ? ". The given password has a line end, which counts as a part of it"
                      : "")});
  });
}

void JoinRequests::ServeBecomeReplica(const PeerRequest& request, PeerReceiver::Respond respond) {
  if (request.method != "POST") return respond({405, "Method Not Allowed\n"});
  if (request.body.size() > kMaxJoinBodyBytes) return respond({413, "the request is too long"});
  const absl::StatusOr<Member> sender = MemberFromJson(request.body);
  if (!sender.ok()) return respond({400, std::string(sender.status().message())});
  access_.LinearizableRead([this, id = sender->id, respond = std::move(respond)](Error read) mutable {
    if (read != Error::kOk) return respond(NoMajorityAnswer(read));
    members_.MakeReadReplica(
        id, [respond = std::move(respond)](Error error, const std::vector<Member>& members) mutable {
          respond(AnswerOf(error, members));
        });
  });
}

void JoinRequests::Admit(const Member& sender, PeerReceiver::Respond respond) {
  const std::shared_ptr<const ClusterView> view = cluster_.View();
  const Member* known = FindByPeerUrls(*view, sender.peer_urls);
  if (sender.is_read_replica && !initial_members_.is_open && initial_members_.Lists(sender.peer_urls)) {
    return respond(
        {412, "its --initial-cluster lists this member as a voter; start it without --read-replica"});
  }
  if (known == nullptr) {
    if (sender.is_read_replica) return Add(sender, std::move(respond));
    if (const auto refusal = initial_members_.token.empty() ? std::nullopt : RefusalOfSecondVoter(*view))
      return respond(*refusal);
    // An earlier request may have removed the sender, and then failed to add it.
    const bool has_place = initial_members_.is_open || initial_members_.Lists(sender.peer_urls) ||
                           view->removed.contains(sender.id) || failover_.Awaits(sender.peer_urls);
    const size_t unlisted = initial_members_.CountUnlisted(*view) + 1;
    if (has_place || initial_members_.Outnumber(unlisted)) return Add(sender, std::move(respond));
    return respond(
        {412, base::StrCat(
                  "its --initial-cluster lists ", initial_members_.members.size(), " of what would be ",
                  initial_members_.members.size() + unlisted,
                  " members. The listed members must be a majority, because they found a second cluster "
                  "if all of them lose their data. Add the new member to --initial-cluster on all members, "
                  "and restart them one at a time")});
  }
  if (const absl::Status fits = CheckRole(*known, sender.is_read_replica); !fits.ok()) {
    return respond({412, std::string(fits.message())});
  }
  if (known->id == view->local_id || network_.ActiveSince(known->id)) {
    return respond({409, "another member runs with these peer URLs"});
  }
  KVD_LOG(kWarn, "a member has lost its data; it is removed, and added again as a learner",
          {"member-id", base::HexId(known->id)}, {"name", known->name});
  if (!HasRun(known)) {
    const base::MutexLock lock(mutex_);
    vacated_[known->id] = sender.peer_urls;
  }
  members_.Remove(known->id, [this, sender, respond = std::move(respond)](
                                 Error error, const std::vector<Member>&) mutable {
    if (error != Error::kOk) return respond(AnswerOf(error, {}));
    Add(sender, std::move(respond));
  });
}

void JoinRequests::Add(const Member& sender, PeerReceiver::Respond respond) {
  Member member;
  member.id = members_.NewMemberId(sender.peer_urls);
  member.peer_urls = sender.peer_urls;
  member.is_learner = true;
  member.is_read_replica = sender.is_read_replica;
  members_.Add(member, [this, urls = sender.peer_urls, respond = std::move(respond)](
                           Error error, const std::vector<Member>& members) mutable {
    if (error == Error::kOk) {
      const base::MutexLock lock(mutex_);
      std::erase_if(vacated_, [&urls](const auto& entry) { return entry.second == urls; });
    }
    if (error == Error::kTooManyLearners && !initial_members_.token.empty())
      return MakeWay(std::move(respond));
    if (error == Error::kUnhealthy) return respond({503, WhyUnhealthy(*cluster_.View(), network_)});
    respond(AnswerOf(error, members));
  });
}

// The sender repeats its request. A learner has no vote, so its removal loses nothing.
void JoinRequests::MakeWay(PeerReceiver::Respond respond) {
  const std::shared_ptr<const ClusterView> view = cluster_.View();
  std::string why(ErrorText(Error::kTooManyLearners));
  for (const auto& [id, learner] : view->members) {
    if (!learner.is_learner || learner.is_read_replica) continue;
    base::StrAppend(&why, "; the learner ", base::HexId(id), " at ", absl::StrJoin(learner.peer_urls, ","));
    if (id == view->local_id || network_.ActiveSince(id)) {
      why += " is catching up";
      continue;
    }
    why += " does not respond, and is about to be removed";
    const base::Nanos now = passwords_.clock().Monotonic();
    {
      const base::MutexLock lock(mutex_);
      const bool is_known = absent_.learner == id && now - absent_.last_seen < kLearnerPatience;
      absent_ = {id, is_known ? absent_.since : now, now};
      if (now - absent_.since < kLearnerPatience) break;
    }
    KVD_LOG(kWarn, "removing a learner that does not respond, because another member wants to join",
            {"member-id", base::HexId(id)});
    members_.Remove(id, [](Error, const std::vector<Member>&) {});
    break;
  }
  respond({503, std::move(why)});
}

}  // namespace kvd::server
