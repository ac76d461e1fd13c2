#include "server/node/cluster/join_requests.h"

#include <algorithm>
#include <optional>
#include <utility>

#include "absl/strings/escaping.h"
#include "absl/strings/str_join.h"
#include "base/json.h"
#include "base/log.h"
#include "base/strings.h"
#include "server/config/url.h"
#include "server/membership/memory_mark.h"
#include "server/membership/read_replicas.h"

namespace kvd::server {
namespace {

// The URLs go into the log and into every snapshot, and the body is parsed on the thread of the peers' sockets.
constexpr size_t kMaxJoinBodyBytes = 4096;
// A learner that has just been added connects within this time.
constexpr base::Nanos kLearnerPatience = std::chrono::seconds(10);

// The program kvd and libkvd 0.4 send no token.
bool HasOtherToken(const std::string& body, const std::string& token) {
  const base::Json request = base::ParseJson(body).value_or(base::Json());
  const auto theirs = request.find(kJoinTokenField);
  return !token.empty() && theirs != request.end() && *theirs != absl::BytesToHexString(token);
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
  if (founders_.members.empty() && !founders_.is_open &&
      !(sender.ok() && failover_.Awaits(sender->peer_urls))) {
    return respond({403, "the running member was not started with --initial-cluster-state=auto"});
  }
  if (failover_.is_tentative()) return respond({503, "it was recovered, and does not serve yet"});
  if (HasOtherToken(request.body, founders_.token))
    return respond({412, "the store has another cluster_token"});
  const absl::StatusOr<Urls> urls =
      sender.ok() ? ParseUrls(sender->peer_urls) : absl::StatusOr<Urls>(sender.status());
  if (!urls.ok()) return respond({400, std::string(urls.status().message())});
  sender->peer_urls = ToStrings(*urls);
  sender->is_read_replica = request.path == kJoinAsReplicaPath;
  // This member's view of the cluster may be out of date.
  access_.LinearizableRead(
      [this, joiner = *std::move(sender), respond = std::move(respond)](Error error) mutable {
        if (error == Error::kOk) return Admit(joiner, std::move(respond));
        respond(NoMajorityAnswer(error));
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
  if (sender.is_read_replica && !founders_.is_open && founders_.Lists(sender.peer_urls)) {
    return respond(
        {412, "its --initial-cluster lists this member as a voter; start it without --read-replica"});
  }
  if (known == nullptr) {
    if (sender.is_read_replica) return Add(sender, std::move(respond));
    if (const auto refusal = founders_.token.empty() ? std::nullopt : RefusalOfSecondVoter(*view))
      return respond(*refusal);
    // An earlier request may have removed the sender, and then failed to add it.
    const bool has_place = founders_.is_open || founders_.Lists(sender.peer_urls) ||
                           view->removed.contains(sender.id) || failover_.Awaits(sender.peer_urls);
    const size_t unlisted = founders_.CountUnlisted(*view) + 1;
    if (has_place || founders_.Outnumber(unlisted)) return Add(sender, std::move(respond));
    return respond(
        {412, base::StrCat(
                  "its --initial-cluster lists ", founders_.members.size(), " of what would be ",
                  founders_.members.size() + unlisted,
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
  members_.Add(member,
               [this, respond = std::move(respond)](Error error, const std::vector<Member>& members) mutable {
                 if (error == Error::kTooManyLearners && !founders_.token.empty())
                   return MakeWay(std::move(respond));
                 if (error == Error::kUnhealthy)
                   return respond({503, WhyUnhealthy(*cluster_.View(), network_)});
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
    const base::Nanos now = clock_.Monotonic();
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
