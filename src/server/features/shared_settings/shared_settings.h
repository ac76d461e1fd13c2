// Keeps what the cluster promises, its archive and its retentions, independent of who leads. Each member tells the
// others what it would do as the leader (kvdpb::Duties, in its reports). The leader then keeps as much as any voter wants,
// and hands over if another voter can write the archive and it cannot.
//
// A voter counts with its last report, also while it is down. etcd and kvd before 0.8 tell nothing, and kvd 0.8 remembers no
// retention.
//
// Thread-safety: SetArchive before the node starts; the rest on any thread. Nothing waits for the disk. Ownership:
// borrows the node, the network and the reports.
#pragma once

#include <cstdint>
#include <functional>
#include <string>
#include <vector>

#include "base/clock.h"
#include "base/mutex.h"
#include "kvdpb/care.pb.h"
#include "server/config/key_retention.h"
#include "server/node/peers/peer_network.h"
#include "server/node/voter_reports.h"

namespace kvd::server {

class Node;

class SharedSettings {
 public:
  struct Archive {
    std::string key_id = {};  // empty without a key
    std::function<kvdpb::Duties::Writer()> writer = nullptr;
    std::function<std::string()> error = nullptr;       // as in kvdpb::Duties
    std::function<uint64_t()> refused_bytes = nullptr;  // likewise
    std::function<base::Nanos()> age = nullptr;         // of its newest state
    base::Nanos usual_age{0};                           // while it is written
  };

  SharedSettings(Node& node, const PeerNetwork& network, const VoterReports& reports);
  // For a member with --backup-to.
  void SetArchive(Archive archive);

  kvdpb::Duties Own() const;
  // Of the other voters that tell them. Their `wall_time` is advanced to now.
  std::vector<kvdpb::Duties> OfOthers() const;
  // The longest retention that this member or another voter states.
  KeyRetention Stated() const;
  // Updates and returns the last retention that was stated: Stated() with `further` if either is set, and otherwise the
  // longest one that a voter remembers.
  KeyRetention Remember(const KeyRetention& further);
  // Adds what this member remembered before its start.
  void Recall(const KeyRetention& saved);
  // Of this member and the other voters, in bytes. Nothing if none has a quota.
  std::optional<uint64_t> LowestQuota() const;
  // Whether a voter has just connected, and has not told them yet.
  bool AwaitsVoter() const;
  // Whether this member leads, or knows the duties of the leader.
  bool KnowsLeader() const;

  // Whether the voter is fit to lead, and the archive needs it in the place of this member.
  bool IsBetterWriter(const VoterReports::Voter& voter) const;
  bool KnowsBetterWriter() const;
  // Whether the archive is known to lose nothing if this voter leads in the place of this member.
  bool WritesAsWell(uint64_t voter) const;
  // Whether the cluster has an archive, and this member leads without writing it.
  bool StopsArchive() const;
  // Whether this member has a target and cannot lead, and no voter has one.
  bool HasOnlyTarget() const;
  // Whether a leader that tells nothing does not write the archive.
  bool LeaderNeglectsArchive() const;
  kvdpb::Duties::Writer writer() const {
    return archive_.writer == nullptr ? kvdpb::Duties::NONE : archive_.writer();
  }

 private:
  base::Nanos Now() const;

  Node& node_;
  const PeerNetwork& network_;
  const VoterReports& reports_;
  kvdpb::Duties own_;  // the fields that never change
  Archive archive_;
  mutable base::Mutex mutex_;
  KeyRetention remembered_ ABSL_GUARDED_BY(mutex_);
};

}  // namespace kvd::server
