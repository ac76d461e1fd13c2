#include "server/recovery/awaited_voters.h"

#include <algorithm>
#include <string>

#include "absl/strings/numbers.h"
#include "base/log.h"
#include "base/strings.h"
#include "server/membership/member_files.h"

namespace kvd::server {

AwaitedVoters::AwaitedVoters(const Config& config, base::FileSystem& fs)
    : config_(config), fs_(fs), is_known_(JoinsByItself()), count_(JoinsByItself() ? InSettings({}, 0) : 0) {}

bool AwaitedVoters::JoinsByItself() const {
  return config_.library.is_open || config_.initial_cluster_state == ClusterState::kAuto;
}

// Settings may list machines that have left, and `join` need not list all. Fewer than three voters before a
// recovery may be the rest of an earlier one.
size_t AwaitedVoters::InSettings(const std::vector<Member>& members, size_t had) const {
  if (config_.library.is_open) return had >= 3 ? had : config_.library.join.size() + 1;
  const auto is_no_replica = [&members](const std::string& url) {
    return std::ranges::none_of(members, [&url](const Member& member) {
      return member.is_read_replica && std::ranges::count(member.peer_urls, url) > 0;
    });
  };
  const size_t listed = config_.HasClusterFile()
                            ? static_cast<size_t>(std::ranges::count_if(config_.listed_peers, is_no_replica))
                            : ParseInitialCluster(config_.initial_cluster).value_or(UrlsMap()).size();
  return had >= 3 ? std::min(had, listed) : listed;
}

std::optional<size_t> AwaitedVoters::ReadRecord(uint64_t epoch) const {
  const std::string text =
      base::ReadFile(fs_, base::JoinPath(config_.MemberDir(), file_name::kAwaited)).value_or("");
  const std::string start = base::HexId(epoch) + " ";
  size_t awaited = 0;
  if (!text.starts_with(start) || !absl::SimpleAtoi(text.substr(start.size()), &awaited)) return std::nullopt;
  return awaited;
}

void AwaitedVoters::WriteRecord(uint64_t epoch, size_t awaited) {
  const absl::Status written =
      base::WriteFileAtomically(fs_, base::JoinPath(config_.MemberDir(), file_name::kAwaited),
                                base::StrCat(base::HexId(epoch), " ", awaited, "\n"));
  if (!written.ok()) KVD_LOG(kWarn, "cannot record how many voters the cluster awaits", {"error", written});
}

bool AwaitedVoters::Update(const std::vector<Member>& members, uint64_t epoch, size_t had) {
  const auto voters = static_cast<size_t>(std::ranges::count(members, false, &Member::is_learner));
  const std::optional<size_t> recorded = had > 1 ? ReadRecord(epoch) : std::nullopt;
  const size_t expected =
      JoinsByItself() ? InSettings(members, had) : recorded.value_or(voters == 1 ? had : 0);
  const size_t awaited = voters >= expected ? 0 : expected;
  // Without a record, a later start without `auto` would begin to wait again.
  if (had > 1 && recorded != awaited && !config_.library.is_open && (!JoinsByItself() || awaited == 0))
    WriteRecord(epoch, awaited);
  count_ = awaited;
  is_known_ = JoinsByItself() || had > 0;
  return awaited == 0;
}

std::optional<size_t> AwaitedVoters::count() const {
  return is_known_ ? std::optional(count_.load()) : std::nullopt;
}

size_t MembersInFile(const Config& config) {
  if (!config.HasClusterFile()) return 0;
  return std::max(ParseInitialCluster(config.initial_cluster).value_or(UrlsMap()).size(),
                  config.listed_peers.size());
}

}  // namespace kvd::server
