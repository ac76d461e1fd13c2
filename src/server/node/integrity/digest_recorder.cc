#include "server/node/integrity/digest_recorder.h"

#include <algorithm>
#include <chrono>

#include "base/mix_bits.h"
#include "server/auth/auth_store.h"
#include "server/disk/conf_state_codec.h"
#include "server/membership/cluster.h"
#include "server/replica/alarms.h"
#include "server/replica/comparison_mark.h"
#include "storage/engine/damage.h"
#include "storage/store.h"

namespace kvd::server {
namespace {

// A view delays the sweep of a compaction, and a client can write a mark too. So both are limited.
constexpr base::Nanos kMarkLifetime = std::chrono::seconds(10);
constexpr size_t kMostMarks = 16;
// Between two attempts to read damaged large values.
constexpr base::Nanos kDamagedValuePause = std::chrono::minutes(1);

// Names and URLs are left out: the table of members in a database of etcd 3.5 can be out of date.
uint64_t DigestOfMembers(const std::string& conf_state) {
  raft::ConfState members;
  if (!ConfStateFromJson(conf_state, &members)) return 0;
  uint64_t sum = 0;
  for (const raft::NodeId id : members.voters) sum += base::MixNext(1, id);
  for (const raft::NodeId id : members.learners) sum += base::MixNext(2, id);
  return sum;
}

// Only a database from another program has alarms of an unknown type.
uint64_t DigestOfAlarms(const Alarms& alarms) {
  uint64_t sum = 0;
  for (const Alarm& alarm : alarms.List(AlarmType::kNone)) {
    if (HasEffect(alarm.type)) sum += base::MixNext(static_cast<uint64_t>(alarm.type), alarm.member);
  }
  return sum;
}

}  // namespace

DigestRecorder::DigestRecorder(bool enabled, const StateMachine& machine, base::Executor& apply,
                               base::Executor& scans)
    : enabled_(enabled), machine_(machine), apply_(apply), scans_(scans), apply_role_(apply) {}

std::pair<StateDigest, bool> DigestRecorder::Take(uint64_t index) {
  if (const std::pair version(machine_.auth.revision(), machine_.auth.enabled()); auth_version_ != version) {
    auth_version_ = version;
    auth_digest_ = machine_.auth.Digest();
  }
  if (std::string conf_state = machine_.store.conf_state(); conf_state != conf_state_) {
    members_digest_ = DigestOfMembers(conf_state);
    conf_state_ = std::move(conf_state);
  }
  const storage::StoreDigest store = machine_.store.Digest();
  StateDigest digest{.index = index};
  digest.parts[StateDigest::kRevision] = static_cast<uint64_t>(store.revision);
  digest.parts[StateDigest::kCompaction] = static_cast<uint64_t>(store.compact_revision);
  digest.parts[StateDigest::kKeys] = store.keys;
  digest.parts[StateDigest::kLeases] = store.leases;
  digest.parts[StateDigest::kAuth] = auth_digest_;
  digest.parts[StateDigest::kAlarms] = DigestOfAlarms(machine_.alarms);
  digest.parts[StateDigest::kMembers] = members_digest_;
  return {digest, store.complete};
}

void DigestRecorder::Record(uint64_t index) {
  apply_role_.AssertHeld();
  if (!enabled_ || index == 0) return;
  const auto [digest, complete] = Take(index);
  if (!complete) {
    if (!hashing_large_.exchange(true)) scans_.Post([this] { HashLargeRecords({}); });
    return;
  }
  base::MutexLock lock(mutex_);
  if (batches_[newest_].index != index) newest_ = (newest_ + 1) % kRecentBatches;
  batches_[newest_] = digest;
  for (size_t i = 0; i < kStrides && index % (kDigestStride << i) == 0; ++i) {
    multiples_[2 * i + index / (kDigestStride << i) % 2] = digest;
  }
}

void DigestRecorder::Refresh() {
  if (machine_.store.BeginApply().spoiled()) return;  // the index has the changes of a batch that failed
  Record(machine_.store.applied().index);
}

void DigestRecorder::HashLargeRecords(std::string resume) {
  storage::DamageProbe probe;
  if (!machine_.store.HashLargeRecords(&resume)) {
    if (resume.empty() && !machine_.store.damage().empty()) {
      scans_.PostAfter(kDamagedValuePause, [this] { HashLargeRecords({}); });
      return;
    }
    return scans_.Post([this, resume = std::move(resume)]() mutable { HashLargeRecords(std::move(resume)); });
  }
  hashing_large_ = false;
  apply_.Post([this] { Refresh(); });
}

void DigestRecorder::OnMark(uint64_t mark) {
  apply_role_.AssertHeld();
  if (!enabled_) return;
  Mark held{.id = mark,
            .full = {kDigestRunning, Take(machine_.store.applied().index).first},
            .hash_keys = machine_.store.OpenFullHash(),
            .expires = Now() + kMarkLifetime};
  if (held.hash_keys == nullptr) return;
  base::MutexLock lock(mutex_);
  if (Find(mark) != nullptr) return;
  if (marks_.size() == kMostMarks) marks_.pop_front();
  marks_.push_back(std::move(held));
}

void DigestRecorder::OnSnapshot() {
  apply_role_.AssertHeld();
  auth_version_.reset();
  std::deque<Mark> replaced;  // their views close the old database, which needs no lock
  base::MutexLock lock(mutex_);
  batches_ = {};
  multiples_ = {};
  replaced.swap(marks_);
}

std::vector<StateDigest> DigestRecorder::Recent() const {
  std::vector<StateDigest> digests;
  {
    base::MutexLock lock(mutex_);
    digests.assign(batches_.begin(), batches_.end());
    digests.insert(digests.end(), multiples_.begin(), multiples_.end());
  }
  std::erase_if(digests, [](const StateDigest& digest) { return digest.index == 0; });
  std::sort(digests.begin(), digests.end(),
            [](const StateDigest& a, const StateDigest& b) { return a.index > b.index; });
  digests.erase(std::unique(digests.begin(), digests.end()), digests.end());
  return digests;
}

DigestRecorder::Mark* DigestRecorder::Find(uint64_t mark) {
  const auto found =
      std::find_if(marks_.begin(), marks_.end(), [mark](const Mark& held) { return held.id == mark; });
  return found == marks_.end() ? nullptr : &*found;
}

DigestRecorder::Full DigestRecorder::FullAt(uint64_t mark) {
  base::MutexLock lock(mutex_);
  Mark* held = Find(mark);
  if (held == nullptr) return {};
  held->expires = Now() + kMarkLifetime;
  if (held->hash_keys != nullptr) {
    scans_.Post([this, mark, hash_keys = std::exchange(held->hash_keys, nullptr)]() mutable {
      const storage::DamageProbe probe;
      const uint64_t keys = hash_keys();
      base::MutexLock relock(mutex_);
      Mark* waiting = Find(mark);
      if (waiting == nullptr) return;
      waiting->full.status = probe.found() ? kDigestUnsupported : kDigestReady;
      waiting->full.digest.parts[StateDigest::kKeys] = keys;
    });
  }
  return held->full;
}

PeerAnswer DigestRecorder::Serve(const PeerRequest& request) {
  const std::optional<DigestRequest> asked = DecodeDigestRequest(request.body);
  if (!asked) return {400, "not a request for digests\n"};
  if (!enabled_ || asked->version != kDigestVersion)
    return {kDigestUnsupported, "no digests of this version\n"};
  DigestResponse response{machine_.cluster.cluster_id(), machine_.cluster.local_id()};
  if (asked->mark == 0) {
    response.digests = Recent();
  } else if (const Full full = FullAt(asked->mark); full.status == kDigestReady) {
    response.digests = {full.digest};
  } else {
    return {full.status, ""};
  }
  return {kDigestReady, EncodeDigestResponse(response)};
}

void DigestRecorder::ExpireMarks() {
  base::MutexLock lock(mutex_);
  std::erase_if(marks_, [now = Now()](const Mark& held) { return now >= held.expires; });
}

}  // namespace kvd::server
