#include "server/node/cluster/departure.h"

#include <memory>

#include "base/log.h"
#include "base/strings.h"
#include "server/node/peers/peer_paths.h"

namespace kvd::server {
namespace {

// A member that hangs is a usual reason for a removal, and must not prevent it.
constexpr base::Nanos kDepartureLimit = Departure::kCallsLimit + std::chrono::milliseconds(500);

}  // namespace

// Another member may have the peer URL by now, so a request names the one that is meant.
std::string Departure::PrefixOfAttempts(uint64_t member) const {
  return base::StrCat("cluster ", base::HexId(members_.cluster_id()), " member ", base::HexId(member), " ");
}

Departure::Attempt Departure::NewAttempt(uint64_t member) {
  return {member, base::StrCat(PrefixOfAttempts(member), "by ", base::HexId(members_.local_id()), " attempt ",
                               ++made_attempts_)};
}

void Departure::Announce(const Attempt& attempt, base::Task done) {
  Send(peer_path::kLeave, attempt, std::move(done));
}

void Departure::Cancel(const Attempt& attempt, base::Task done) {
  Send(peer_path::kStay, attempt, std::move(done));
}

void Departure::Send(std::string_view path, const Attempt& attempt, base::Task done) {
  const auto once = [waiting = std::make_shared<base::Task>(std::move(done))] {
    if (base::Task first = std::exchange(*waiting, nullptr)) first();
  };
  // The timeout of a request holds for each URL.
  consensus_.PostAfter(kDepartureLimit, once);
  const auto on_response = [this, once](const absl::StatusOr<PeerAnswer>&) { consensus_.Post(once); };
  PeerRequest request{"POST", std::string(path), attempt.name, kDepartureLimit};
  if (attempt.member == members_.local_id()) return Serve(request, on_response);
  const std::shared_ptr<const ClusterView> view = members_.View();
  const Member* member = view->Find(attempt.member);
  if (member == nullptr) return consensus_.Post(once);
  cluster_.Ask(member->peer_urls, std::move(request), on_response);
}

void Departure::Serve(const PeerRequest& request, PeerReceiver::Respond respond) {
  constexpr size_t kLongestName = 128;
  if (request.method != "POST") return respond({405, "Method Not Allowed\n"});
  if (!request.body.starts_with(PrefixOfAttempts(members_.local_id())) || request.body.size() > kLongestName)
    return respond({412, "the request is not for this member\n"});
  base::Task done = [respond = std::move(respond)]() mutable { respond({200, ""}); };
  consensus_.Post([this, leaves = request.path == peer_path::kLeave, attempt = request.body,
                   done = std::move(done)]() mutable {
    leaves ? Begin(attempt, std::move(done)) : End(attempt, std::move(done));
  });
}

void Departure::Begin(const std::string& attempt, base::Task done) {
  KVD_LOG(kInfo, "this member is to be removed; it turns its clients away first", {"removal", attempt});
  announced_.insert(attempt);
  consensus_.PostAfter(kCallsLimit + request_timeout_, [this, attempt] { End(attempt, [] {}); });
  clients_.turn_away(std::move(done));
}

void Departure::End(const std::string& attempt, base::Task done) {
  if (announced_.erase(attempt) == 0 || !announced_.empty() || removed_) return done();
  KVD_LOG(kWarn, "this member was not removed; it serves clients again", {"removal", attempt});
  clients_.let_back(std::move(done));
}

void Departure::OnRemoved() {
  consensus_.Post([this] {
    removed_ = true;
    clients_.turn_away([] {});
  });
}

}  // namespace kvd::server
