#include "server/recovery/split_brain.h"

#include <algorithm>
#include <utility>

#include "base/mutant.h"
#include "server/membership/epoch.h"
#include "server/recovery/intersect.h"

namespace kvd::server {
namespace {

using kvdpb::Standing;

// Whether both seem to come from one cluster. Unrelated stores can share an ID, so this is no proof.
bool AreRelated(const Standing& a, const Standing& b) {
  const auto line_of = [](const Standing& member) {
    std::set<uint64_t> line = SupersededIn(member.succession());
    line.insert(member.succession().originals().begin(), member.succession().originals().end());
    line.insert(member.history());
    return line;
  };
  return a.cluster_id() == b.cluster_id() || Intersect(a.join_urls(), b.peer_urls()) ||
         Intersect(b.join_urls(), a.peer_urls()) || Intersect(line_of(a), line_of(b));
}

// The address alone may be a typo in `member add` or `member update`, and belong to an unrelated cluster.
bool CallsAsVoter(const Standing& member, const Standing& called) {
  for (int i = 0; i < std::min(member.voter_urls_size(), member.voter_names_size()); ++i) {
    if (!called.name().empty() && member.voter_names(i) == called.name() &&
        std::ranges::count(called.peer_urls(), member.voter_urls(i)) > 0)
      return true;
  }
  return false;
}

// Once a cluster has moved to other machines, all its recoveries count as elsewhere. A take-back differs from a
// rehearsal in that it is no restore on a dropped machine, and has no data of `epoch`.
bool MayBeRehearsal(const Succession& record, uint64_t epoch) {
  const auto claim = std::ranges::find(record.claims(), epoch, &Succession::Claim::history);
  return record.is_elsewhere() &&
         (claim == record.claims().end() || claim->counts_at_dropped().empty() ||
          std::ranges::count(record.ancestors(), epoch, &kvdpb::Stretch::history) > 0);
}

}  // namespace

bool MustShutDown(const Standing& own, const Standing& other, std::string_view responds_at) {
  if (own.history() == 0 || own.history() == other.history()) return false;
  const Succession &ours = own.succession(), &theirs = other.succession();
  // A recovery that has not served has no write to lose, so suspicion is enough to cancel it.
  if (own.is_tentative() && AreRelated(own, other)) {
    if (other.is_tentative())
      return std::pair(!theirs.is_copy(), other.history()) > std::pair(!ours.is_copy(), own.history());
    if (other.has_leader()) return true;
  }
  if (other.is_tentative() || !Supersedes(theirs, own.history()) || KVD_MUTANT("superseded_member_serves"))
    return false;
  if (std::ranges::count(own.member_urls(), responds_at) > 0) return true;
  // A machine that this cluster has dropped may have become the spare one for a rehearsal.
  return std::ranges::count(ours.peer_urls(), responds_at) > 0 && !MayBeRehearsal(theirs, own.history());
}

bool AreRivals(const Standing& own, const Standing& other) {
  return own.history() != 0 && other.history() != 0 && own.history() != other.history() && own.has_leader() &&
         other.has_leader() && !own.is_tentative() && !other.is_tentative() &&
         (AreRelated(own, other) || CallsAsVoter(own, other) || CallsAsVoter(other, own));
}

// A store of the first generation has begun empty, as on a machine that has lost its disk. It must not keep
// the data down. If a record lists the other epoch, both have to run, so that MustShutDown decides.
bool BarsStart(const Standing& own, const Standing& other) {
  return own.history() != other.history() && GenerationOf(other.history()) > 1 && other.has_leader() &&
         !other.is_tentative() && AreRelated(own, other) && !Supersedes(own.succession(), other.history()) &&
         !Supersedes(other.succession(), own.history());
}

}  // namespace kvd::server
