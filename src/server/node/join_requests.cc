#include "server/node/join_requests.h"

#include <utility>

#include "base/log.h"
#include "base/strings.h"
#include "server/config/url.h"

namespace kvd::server {
namespace {

// The URLs go into the log and into every snapshot, and the body is parsed on the thread of the peers' sockets.
constexpr size_t kMaxJoinBodyBytes = 4096;

PeerAnswer AnswerOf(Error error, const std::vector<Member>& members) {
  if (error == Error::kOk) return {200, MembersToJson(members)};
  return {503, std::string(ErrorText(error))};
}

}  // namespace

void JoinRequests::Serve(const PeerRequest& request, PeerReceiver::Respond respond) {
  if (request.method != "POST") return respond({405, "Method Not Allowed\n"});
  if (founders_.members.empty()) {
    return respond({403, "this member was not started with --initial-cluster-state=auto"});
  }
  if (request.body.size() > kMaxJoinBodyBytes) return respond({413, "the peer URLs are too long"});
  absl::StatusOr<Member> sender = MemberFromJson(request.body);
  const absl::StatusOr<Urls> urls =
      sender.ok() ? ParseUrls(sender->peer_urls) : absl::StatusOr<Urls>(sender.status());
  if (!urls.ok()) return respond({400, std::string(urls.status().message())});
  sender->peer_urls = ToStrings(*urls);
  // This member's view of the cluster may be out of date.
  access_.LinearizableRead(
      [this, joiner = *std::move(sender), respond = std::move(respond)](Error error) mutable {
        if (error == Error::kOk) return Admit(joiner, std::move(respond));
        respond({503, base::StrCat("it reaches no majority of the members (", ErrorText(error), ")")});
      });
}

void JoinRequests::Admit(const Member& sender, PeerReceiver::Respond respond) {
  const std::shared_ptr<const ClusterView> view = cluster_.View();
  const Member* known = FindByPeerUrls(*view, sender.peer_urls);
  if (known == nullptr) {
    // An earlier request may have removed the sender, and then failed to add it.
    const bool has_place = founders_.Lists(sender.peer_urls) || view->removed.contains(sender.id);
    const size_t unlisted = founders_.CountUnlisted(*view) + 1;
    if (has_place || founders_.Outnumber(unlisted)) return Add(sender.peer_urls, std::move(respond));
    return respond(
        {412, base::StrCat(
                  "its --initial-cluster lists ", founders_.members.size(), " of what would be ",
                  founders_.members.size() + unlisted,
                  " members. The listed members must be a majority, because they found a second cluster "
                  "if all of them lose their data. Add the new member to --initial-cluster on all members, "
                  "and restart them one at a time")});
  }
  if (known->id == view->local_id || network_.ActiveSince(known->id)) {
    return respond({409, "another member runs with these peer URLs"});
  }
  KVD_LOG(kWarn, "a member has lost its data; it is removed, and added again as a learner",
          {"member-id", base::HexId(known->id)}, {"name", known->name});
  members_.Remove(known->id, [this, peer_urls = sender.peer_urls, respond = std::move(respond)](
                                 Error error, const std::vector<Member>&) mutable {
    if (error != Error::kOk) return respond(AnswerOf(error, {}));
    Add(peer_urls, std::move(respond));
  });
}

void JoinRequests::Add(const std::vector<std::string>& peer_urls, PeerReceiver::Respond respond) {
  Member member;
  member.id = members_.NewMemberId(peer_urls);
  member.peer_urls = peer_urls;
  member.is_learner = true;
  members_.Add(member,
               [respond = std::move(respond)](Error error, const std::vector<Member>& members) mutable {
                 respond(AnswerOf(error, members));
               });
}

}  // namespace kvd::server
