#include "server/features/shared_settings/shared_settings.h"

#include <algorithm>
#include <map>
#include <optional>
#include <utility>

#include "absl/strings/escaping.h"
#include "absl/time/time.h"
#include "base/strings.h"
#include "base/utf8.h"

namespace kvd::server {
namespace {

// A voter is asked once in an election timeout.
constexpr int kTimeoutsForFirstReport = 3;

// Null for a member of etcd, and before the first report.
const kvdpb::Duties* DutiesOf(const VoterReports::Voter& voter) {
  return voter.report == nullptr ? nullptr : &voter.report->details().duties();
}

// A path need not be UTF-8.
std::string AsProtoString(const std::string& text) {
  return base::IsUtf8(text) ? text : absl::CHexEscape(text);
}

void AddSetting(const char* flag, const std::string& value, kvdpb::Duties& shared_settings) {
  kvdpb::Duties::Setting& setting = *shared_settings.add_settings();
  setting.set_flag(flag);
  setting.set_value(value.empty() ? "none" : AsProtoString(value));
}

std::string DurationText(base::Nanos time) {
  return time == base::Nanos(0) ? "" : absl::FormatDuration(absl::FromChrono(time));
}

}  // namespace

SharedSettings::SharedSettings(const NodeCore& core, const VoterReports& reports)
    : core_(core), reports_(reports) {
  const NodeOptions& options = core.options;
  const Settings& settings = options.settings;
  own_.set_keep_time(options.keep_time.count());
  own_.set_keep_revisions(options.keep_revisions);
  own_.set_compacts_for_space(settings.no_space_compaction);
  own_.set_quota(std::max<int64_t>(settings.quota_backend_bytes, 0));
  // The parameters of an object store may differ between sites.
  AddSetting("backup-to", settings.backup_to.substr(0, settings.backup_to.find('?')), own_);
  AddSetting("auto-compaction-retention",
             options.keep_revisions > 0 ? base::StrCat(options.keep_revisions, " revisions")
                                        : DurationText(options.keep_time),
             own_);
  AddSetting("no-space-compaction", settings.no_space_compaction ? "true" : "false", own_);
  AddSetting("quota-backend-bytes", own_.quota() > 0 ? base::StrCat(own_.quota()) : "", own_);
  AddSetting("max-request-bytes", base::StrCat(settings.max_request_bytes), own_);
  AddSetting("max-txn-ops", base::StrCat(settings.max_txn_ops), own_);
  AddSetting("max-learners", base::StrCat(settings.max_learners), own_);
  if (!options.cas_of_file.empty()) AddSetting("cluster-file", options.cas_of_file, own_);
}

void SharedSettings::SetArchive(Archive archive) {
  archive_ = std::move(archive);
  const Settings& settings = core_.options.settings;
  own_.set_has_target(true);
  own_.set_has_key(!archive_.key_id.empty());
  own_.set_archive_retention(base::Nanos(settings.backup_retention).count());
  AddSetting("backup-encryption-key-file", own_.has_key() ? "key " + archive_.key_id : "", own_);
  AddSetting("backup-retention", DurationText(settings.backup_retention), own_);
  AddSetting("backup-sync-interval", DurationText(settings.backup_sync_interval), own_);
}

kvdpb::Duties SharedSettings::Own() const {
  kvdpb::Duties own = own_;
  own.set_writer(writer());
  own.set_wall_time(core_.executors.consensus.clock().Wall().count());
  if (own.has_target()) {
    own.set_archive_error(AsProtoString(archive_.error()));
    own.set_refused_bytes(archive_.refused_bytes());
  }
  const base::MutexLock lock(mutex_);
  own.set_remembered_time(remembered_.time.count());
  own.set_remembered_revisions(remembered_.revisions);
  return own;
}

std::vector<kvdpb::Duties> SharedSettings::OfOthers() const {
  const std::shared_ptr<const ClusterView> view = core_.cluster.View();
  std::vector<kvdpb::Duties> others;
  for (const auto& [id, voter] : reports_.Copy()) {
    if (DutiesOf(voter) == nullptr || view->Find(id) == nullptr) continue;
    kvdpb::Duties& shared_settings = others.emplace_back(*DutiesOf(voter));
    shared_settings.set_wall_time(shared_settings.wall_time() + (Now() - voter.responded_at).count());
  }
  return others;
}

KeyRetention SharedSettings::Stated() const {
  KeyRetention stated{base::Nanos(own_.keep_time()), own_.keep_revisions()};
  for (const kvdpb::Duties& voter : OfOthers())
    stated.Cover({base::Nanos(voter.keep_time()), voter.keep_revisions()});
  return stated;
}

KeyRetention SharedSettings::Remember(const KeyRetention& further) {
  KeyRetention stated = Stated(), of_others;
  stated.Cover(further);
  for (const kvdpb::Duties& voter : OfOthers())
    of_others.Cover({base::Nanos(voter.remembered_time()), voter.remembered_revisions()});
  const base::MutexLock lock(mutex_);
  remembered_.Cover(of_others);
  if (stated.is_set()) remembered_ = stated;
  return remembered_;
}

void SharedSettings::Recall(const KeyRetention& saved) {
  const base::MutexLock lock(mutex_);
  remembered_.Cover(saved);
}

std::optional<uint64_t> SharedSettings::LowestQuota() const {
  std::vector<kvdpb::Duties> voters = OfOthers();
  voters.push_back(own_);
  std::optional<uint64_t> lowest;
  for (const kvdpb::Duties& voter : voters) {
    if (voter.quota() > 0)
      lowest = std::min(lowest.value_or(UINT64_MAX), static_cast<uint64_t>(voter.quota()));
  }
  return lowest;
}

bool SharedSettings::AwaitsVoter() const {
  const std::map<uint64_t, VoterReports::Voter> voters = reports_.Copy();
  return std::ranges::any_of(core_.cluster.View()->Members(), [&](const Member& member) {
    if (member.id == core_.member_id || member.is_learner) return false;
    const std::optional<base::Nanos> since = core_.network.ActiveSince(member.id);
    const auto voter = voters.find(member.id);
    return since && Now() < *since + kTimeoutsForFirstReport * core_.options.ElectionTimeout() &&
           (voter == voters.end() || voter->second.responded_at == base::Nanos::min());
  });
}

bool SharedSettings::KnowsLeader() const {
  const uint64_t leader = core_.replica.driver().leader();
  if (leader == core_.member_id) return true;
  const std::map<uint64_t, VoterReports::Voter> voters = reports_.Copy();
  const auto voter = voters.find(leader);
  return voter != voters.end() && DutiesOf(voter->second) != nullptr;
}

}  // namespace kvd::server
