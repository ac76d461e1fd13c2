#include "server/node/join_requests.h"

#include <algorithm>
#include <utility>

#include "base/log.h"
#include "server/config/url.h"

namespace kvd::server {
namespace {

// The URLs go into the log and into every snapshot, and the body is parsed on the thread of the peers' sockets.
constexpr size_t kMaxJoinBodyBytes = 4096;

// A member with one of these peer URLs; null if there is none.
const Member* FindByUrls(const ClusterView& view, const std::vector<std::string>& peer_urls) {
  for (const auto& [id, member] : view.members) {
    for (const std::string& url : member.peer_urls) {
      if (std::find(peer_urls.begin(), peer_urls.end(), url) != peer_urls.end()) return &member;
    }
  }
  return nullptr;
}

PeerAnswer AnswerOf(Error error, const std::vector<Member>& members) {
  if (error == Error::kOk) return {200, MembersToJson(members)};
  return {503, std::string(ErrorText(error))};
}

}  // namespace

void JoinRequests::Serve(const PeerRequest& request, PeerReceiver::Respond respond) {
  if (request.method != "POST") return respond({405, "Method Not Allowed\n"});
  if (!allowed_) {
    return respond({403, "this member was not started with --initial-cluster-state=auto"});
  }
  if (request.body.size() > kMaxJoinBodyBytes) return respond({413, "the peer URLs are too long"});
  const absl::StatusOr<Member> sender = MemberFromJson(request.body);
  const absl::StatusOr<Urls> urls =
      sender.ok() ? ParseUrls(sender->peer_urls) : absl::StatusOr<Urls>(sender.status());
  if (!urls.ok()) return respond({400, std::string(urls.status().message())});
  std::vector<std::string> peer_urls = ToStrings(*urls);

  const std::shared_ptr<const ClusterView> view = cluster_.View();
  const Member* known = FindByUrls(*view, peer_urls);
  if (known == nullptr) return Add(peer_urls, std::move(respond));
  // A member that has started has client URLs.
  if (known->client_urls.empty()) return respond(AnswerOf(Error::kOk, view->Members()));
  if (known->id == view->local_id || network_.ActiveSince(known->id)) {
    return respond({409, "another member runs with these peer URLs"});
  }
  KVD_LOG(kWarn, "a member has lost its data; it is removed, and added again as a learner",
          {"member-id", base::HexId(known->id)}, {"name", known->name});
  members_.Remove(known->id, [this, peer_urls = std::move(peer_urls), respond = std::move(respond)](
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
