#include "server/node/integrity/integrity.h"

#include "base/mutant.h"

namespace kvd::server {

Integrity::Integrity(const NodeOptions& options, const NodeExecutors& executors, StateMachine machine,
                     MemberDisk& disk, HashQueue& hashes, ClusterAccess& cluster,
                     std::function<void(uint64_t)> abandon_segment)
    : background_(executors.background),
      digests_(options.settings.digest_check_interval > base::Nanos(0) && !KVD_MUTANT("no_digest_comparison"),
               machine, executors.apply, executors.scans),
      corruption_({options.settings.corrupt_check_time, options.compact_hash_check_interval},
                  {machine.store, machine.cluster, machine.alarms, hashes, cluster, background_}),
      full_(machine.cluster, digests_, cluster, background_, options.seed ^ machine.cluster.local_id()),
      fence_(Comparisons(), machine.cluster, machine.lessor, cluster, executors.apply, background_),
      digest_check_(options.settings.digest_check_interval,
                    {machine.cluster, digests_, full_, fence_, cluster, executors.apply, background_}) {
  if (executors.scrub == nullptr || options.settings.scrub_interval <= base::Nanos(0)) return;
  scrub_ = std::make_unique<FileScrub>(FileScrub::Options{.member_dir = disk.options().member_dir,
                                                          .wal_dir = disk.options().wal_dir,
                                                          .interval = options.settings.scrub_interval,
                                                          .bytes_per_second = options.scrub_rate,
                                                          .copies = disk.copies(),
                                                          .abandon_segment = std::move(abandon_segment)},
                                       machine.store, disk.file_system(), *executors.scrub);
}

FenceGuard::Options Integrity::Comparisons() {
  FenceGuard::Options fence;
  if (digests_.enabled()) fence.by_digests = std::bind_front(&FullComparison::Run, &full_);
  if (digests_.enabled() || corruption_.compares_data())
    fence.by_hashes = std::bind_front(&CorruptionCheck::Verify, &corruption_);
  return fence;
}

void Integrity::Start() {
  if (scrub_ != nullptr) scrub_->Start();
}

void Integrity::Stop() {
  if (scrub_ != nullptr) scrub_->Stop();
}

void Integrity::Check() {
  fence_.Check();
  digest_check_.Check();
  corruption_.Check();
}

void Integrity::OnSnapshot() {
  digests_.OnSnapshot();
  background_.Post([this] {
    full_.Abandon();
    if (fence_.differs()) fence_.Unfence();
  });
}

Trust Integrity::trust() const {
  if (fence_.differs()) return Trust::kDiffers;
  const DigestCheck::Stats found = stats();
  if (found.in_doubt) return Trust::kInDoubt;
  return found.differing_peers > 0 ? Trust::kPeerDiffers : Trust::kTrusted;
}

}  // namespace kvd::server
