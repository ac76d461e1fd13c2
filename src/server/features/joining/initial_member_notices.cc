#include "server/features/joining/initial_member_notices.h"

#include <chrono>
#include <utility>

#include "base/log.h"

namespace kvd::server {
namespace {

constexpr base::Nanos kNoticeInterval = std::chrono::milliseconds(500);
constexpr base::Nanos kNoticeTimeout = std::chrono::seconds(1);

}  // namespace

void InitialMemberNotices::SendOne(const ClusterView& view, const std::vector<std::string>& urls,
                                   PeerNetwork::Done done) {
  const Member* own = view.Find(view.local_id);
  if (own == nullptr) return;
  Member notice;
  notice.id = initial_members_.cluster_id();
  notice.peer_urls = own->peer_urls;
  network_.Ask(urls, {"POST", std::string(kInitialMemberNoticePath), MemberToJson(notice), kNoticeTimeout},
               std::move(done));
}

void InitialMemberNotices::SendTo(const std::string& url) {
  if (!initial_members_.members.empty())
    SendOne(*cluster_.View(), {url}, [](const absl::StatusOr<PeerAnswer>&) {});
}

InitialMemberNotices::InitialMemberNotices(InitialMemberList initial_members, const Cluster& cluster,
                                           PeerNetwork& network, base::Executor& background)
    : initial_members_(std::move(initial_members)),
      cluster_(cluster),
      network_(network),
      background_(background),
      sending_(std::make_shared<std::vector<std::atomic<bool>>>(initial_members_.members.size())),
      role_(background) {}

void InitialMemberNotices::Send() {
  role_.AssertHeld();
  const base::Nanos now = background_.clock().Monotonic();
  if (initial_members_.members.empty() || now < next_) return;
  next_ = now + kNoticeInterval;
  const std::shared_ptr<const ClusterView> view = cluster_.View();
  const Member* own = view->Find(view->local_id);
  if (own == nullptr) return;
  WarnOfUnlisted(*view);
  for (size_t i = 0; i < initial_members_.members.size(); ++i) {
    const std::vector<std::string>& urls = initial_members_.members[i].peer_urls;
    const Member* member = FindByPeerUrls(*view, urls);
    if (member == own || (member != nullptr && network_.ActiveSince(member->id))) continue;
    if ((*sending_)[i].exchange(true)) continue;
    SendOne(*view, urls,
            [sending = sending_, i](const absl::StatusOr<PeerAnswer>&) { (*sending)[i] = false; });
  }
}

void InitialMemberNotices::WarnOfUnlisted(const ClusterView& view) {
  const size_t unlisted = initial_members_.CountUnlisted(view);
  const bool too_many = !initial_members_.is_open && !initial_members_.Outnumber(unlisted);
  if (std::exchange(warned_, too_many) || !too_many) return;
  KVD_LOG(
      kWarn,
      "--initial-cluster lists no majority of the members: if the listed members lose their data while the "
      "others are unreachable, they found a second cluster; list all members in --initial-cluster",
      {"listed", initial_members_.members.size()}, {"not-listed", unlisted});
}

}  // namespace kvd::server
