#include "server/replica/replay_check.h"

#include <algorithm>
#include <cstdint>
#include <optional>
#include <vector>

#include "absl/status/statusor.h"
#include "common/formats/parse_request.h"
#include "etcdserverpb/etcdserver.pb.h"
#include "membershippb/membership.pb.h"
#include "raft/conf_change.h"
#include "raft/membership.h"
#include "server/membership/member_entry.h"
#include "server/membership/version_rules.h"
#include "server/requests/log_entry.h"

namespace kvd::server {
namespace {

template <typename Request>
bool HoldsRequest(const raft::Entry& entry, RequestField field, Request* request) {
  LogRequest logged;
  return entry.type == raft::EntryType::kNormal && DecodeLogEntry(entry.data.view(), &logged) &&
         logged.field == field && ParseRequest(logged.request, request);
}

// 0.0.0 for other entries.
Version VersionSetBy(const raft::Entry& entry) {
  membershippb::ClusterVersionSetRequest set;
  if (!HoldsRequest(entry, RequestField::kClusterVersionSet, &set)) return {};
  return ParseVersion(set.ver()).value_or(Version());
}

// The members and the version are under /0.
bool WritesV2Data(const raft::Entry& entry) {
  etcdserverpb::Request request;
  return HoldsRequest(entry, RequestField::kV2Request, &request) &&
         (request.method() == "PUT" || request.method() == "POST") && !request.path().starts_with("/0/");
}

// A learner that was added beside read replicas, or a replica that is no longer in `conf`.
bool MiscountsLearners(const raft::Entry& entry, const raft::ConfState& conf) {
  if (entry.type != raft::EntryType::kConfChange) return false;
  const std::optional<raft::ConfChange> change = raft::DecodeConfChange(entry.data.view());
  if (!change.has_value()) return false;
  const absl::StatusOr<ConfChangeContext> context = ConfChangeContextFromJson(change->context);
  if (!context.ok()) return false;
  return context->uncounted_learners > 0 ||
         (context->member.is_read_replica && !raft::IsLearner(conf, change->node));
}

}  // namespace

bool NewMembersNeedSnapshot(const raft::LogView& log, const raft::SnapshotMeta& applied,
                            const std::optional<raft::SnapshotMeta>& checked) {
  const auto entries_after = [&](raft::Index index) {
    std::vector<raft::Entry> entries;
    if (index < applied.index) log.Entries(index + 1, applied.index + 1, UINT64_MAX, &entries);
    return entries;
  };
  // The whole log is read only when the members or the version have changed.
  if (checked && checked->conf_state == applied.conf_state &&
      std::ranges::all_of(entries_after(checked->index),
                          [](const raft::Entry& entry) { return VersionSetBy(entry) == Version(); })) {
    return false;
  }
  Version highest;
  for (const raft::Entry& entry : entries_after(0)) {
    if (MiscountsLearners(entry, applied.conf_state) || WritesV2Data(entry)) return true;
    const Version version = VersionSetBy(entry);
    if (version < highest && IsOfOlderEtcd(version)) return true;
    highest = std::max(highest, version);
  }
  return false;
}

}  // namespace kvd::server
