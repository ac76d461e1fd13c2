#include "server/node/cluster/founder_notices.h"

#include <chrono>
#include <utility>

#include "base/log.h"

namespace kvd::server {
namespace {

constexpr base::Nanos kNoticeInterval = std::chrono::milliseconds(500);
constexpr base::Nanos kNoticeTimeout = std::chrono::seconds(1);

}  // namespace

void SendFounderNotice(const Founders& founders, const ClusterView& view,
                       const std::vector<std::string>& urls, PeerNetwork& network, PeerNetwork::Done done) {
  const Member* own = view.Find(view.local_id);
  if (own == nullptr) return;
  Member notice;
  notice.id = founders.cluster_id();
  notice.peer_urls = own->peer_urls;
  network.Ask(urls, {"POST", std::string(kFounderNoticePath), MemberToJson(notice), kNoticeTimeout},
              std::move(done));
}

FounderNotices::FounderNotices(Founders founders, const Cluster& cluster, PeerNetwork& network,
                               base::Executor& background)
    : founders_(std::move(founders)),
      cluster_(cluster),
      network_(network),
      background_(background),
      sending_(std::make_shared<std::vector<std::atomic<bool>>>(founders_.members.size())),
      role_(background) {}

void FounderNotices::Send() {
  role_.AssertHeld();
  const base::Nanos now = background_.clock().Monotonic();
  if (founders_.members.empty() || now < next_) return;
  next_ = now + kNoticeInterval;
  const std::shared_ptr<const ClusterView> view = cluster_.View();
  const Member* own = view->Find(view->local_id);
  if (own == nullptr) return;
  WarnOfUnlisted(*view);
  for (size_t i = 0; i < founders_.members.size(); ++i) {
    const std::vector<std::string>& urls = founders_.members[i].peer_urls;
    const Member* member = FindByPeerUrls(*view, urls);
    if (member == own || (member != nullptr && network_.ActiveSince(member->id))) continue;
    if ((*sending_)[i].exchange(true)) continue;
    SendFounderNotice(founders_, *view, urls, network_,
                      [sending = sending_, i](const absl::StatusOr<PeerAnswer>&) { (*sending)[i] = false; });
  }
}

void FounderNotices::WarnOfUnlisted(const ClusterView& view) {
  const size_t unlisted = founders_.CountUnlisted(view);
  const bool too_many = !founders_.is_open && !founders_.Outnumber(unlisted);
  if (std::exchange(warned_, too_many) || !too_many) return;
  KVD_LOG(
      kWarn,
      "--initial-cluster lists no majority of the members: if the listed members lose their data while the "
      "others are unreachable, they found a second cluster; list all members in --initial-cluster",
      {"listed", founders_.members.size()}, {"not-listed", unlisted});
}

}  // namespace kvd::server
