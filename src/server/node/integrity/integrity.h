// Says whether the data of this member can be trusted, and owns the checks that find it out (decision 28):
//
//   DigestCheck      compares running digests, and FullComparison confirms a difference
//   CorruptionCheck  compares hashes, as etcd does, and so also works with members of etcd
//   FenceGuard       keeps their result across restarts
//   FileScrub        verifies the checksums of all files; damage goes to the store, and from there to repair.h
//
// Thread-safety: Check and Admit on the background executor, OnSnapshot on the apply executor, the rest on any thread.
// Ownership: borrows everything; the executors must have stopped before it is destroyed.
#pragma once

#include <functional>
#include <memory>

#include "server/disk/member_disk.h"
#include "server/node/integrity/corruption_check.h"
#include "server/node/integrity/digest_check.h"
#include "server/node/integrity/file_scrub.h"
#include "server/node/node_options.h"

namespace kvd::server {

// From best to worst.
enum class Trust {
  kTrusted,
  kPeerDiffers,  // a majority agrees with this member, but another member does not
  kInDoubt,      // a member differs, and no majority is known to agree with this one
  kDiffers,      // as FenceGuard::differs
};

class Integrity {
 public:
  Integrity(const NodeOptions& options, const NodeExecutors& executors, StateMachine machine,
            MemberDisk& disk, HashQueue& hashes, ClusterAccess& cluster,
            std::function<void(uint64_t)> abandon_segment);

  void Start();
  void Stop();
  // To be called several times a second.
  void Check();
  // As FenceGuard::Admit.
  void Admit(std::function<void()> admitted) { fence_.Admit(std::move(admitted)); }
  // The database has been replaced by that of another member.
  void OnSnapshot();

  Trust trust() const;
  bool can_fence() const { return fence_.enabled(); }
  DigestRecorder& digests() { return digests_; }
  DigestCheck::Stats stats() const { return digest_check_.stats(); }
  const FileScrub* scrub() const { return scrub_.get(); }  // null: there is none

 private:
  FenceGuard::Options Comparisons();

  base::Executor& background_;
  DigestRecorder digests_;
  CorruptionCheck corruption_;
  FullComparison full_;
  FenceGuard fence_;
  DigestCheck digest_check_;
  std::unique_ptr<FileScrub> scrub_;
};

}  // namespace kvd::server
