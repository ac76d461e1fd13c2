#include "server/recovery/meeting.h"

#include <algorithm>
#include <utility>

#include "base/mutant.h"
#include "server/membership/history.h"
#include "server/recovery/intersect.h"

namespace kvd::server {
namespace {

using kvdpb::Standing;

// A restore on each machine inherits the record of an earlier history.
bool BeganAlone(const Standing& member) {
  return member.history() != 0 && member.succession().history() == member.history();
}

bool IsCopy(const Standing& member) {
  return BeganAlone(member) && member.succession().is_copy();
}

bool IsRecovery(const Standing& member) {
  return BeganAlone(member) && !IsCopy(member);
}

bool IsUnserved(const Standing& member) {
  return member.is_tentative() && !member.has_served();
}

// Unrelated stores of the library can share the ID, so this alone stops no member that has served.
bool HaveOneId(const Standing& a, const Standing& b) {
  return a.cluster_id() == b.cluster_id() || Intersect(a.join_urls(), b.peer_urls()) ||
         Intersect(b.join_urls(), a.peer_urls());
}

// Whether the records show that both come from one cluster. A backup of etcd has no history.
bool AreRelated(const Standing& a, const Standing& b) {
  const auto line_of = [](const Standing& member) {
    std::set<uint64_t> line = SupersededIn(member.succession());
    line.insert(member.succession().originals().begin(), member.succession().originals().end());
    line.insert(member.history());
    return line;
  };
  return Intersect(line_of(a), line_of(b)) ||
         (a.succession().source_revision() != 0 && b.succession().source_revision() != 0 &&
          a.succession().source_history() == b.succession().source_history() && HaveOneId(a, b));
}

// The address alone may be a typo in `member add` or `member update`, and belong to an unrelated cluster.
bool CallsAsVoter(const Standing& member, const Standing& called) {
  if (!member.has_leader() || called.name().empty()) return false;
  for (int i = 0; i < std::min(member.voter_urls_size(), member.voter_names_size()); ++i) {
    if (member.voter_names(i) == called.name() &&
        std::ranges::count(called.peer_urls(), member.voter_urls(i)) > 0)
      return true;
  }
  return false;
}

// Whether the side of `other` is on one of this cluster's own machines. `made_at`: where it has been besides its present
// members. The same text may name a machine in another network, so each such address must have been called.
bool IsOnOwnMachine(const Meeting& meeting, const auto& made_at) {
  std::set<std::string> own = NamedMembersOf(meeting.own);
  // A recovery on a retired machine names no address.
  if (!made_at.empty() || !meeting.other.succession().is_elsewhere())
    own.insert(meeting.own.succession().peer_urls().begin(), meeting.own.succession().peer_urls().end());
  if (own.contains(meeting.responds_at)) return true;
  // Otherwise a sandbox would win as soon as the member whose address it advertises restarts.
  if (Intersect(own, meeting.other.peer_urls())) return false;
  std::erase_if(own, [&](const std::string& url) {
    return std::ranges::count(made_at, url) + std::ranges::count(meeting.other.member_urls(), url) == 0;
  });
  return !own.empty() && std::ranges::includes(meeting.vacant, own);
}

// The machine has been in the other history since that recovery, so it was a member of this one before.
bool HasLeftForItsRecovery(const Meeting& meeting) {
  const auto& [own, other, at, vacant, may_found_beside] = meeting;
  if (!IsRecovery(other) || !other.is_maker() || !NamedMembersOf(own).contains(at)) return false;
  // If it has never run here, this may be a restore on each machine that has not reached it yet.
  if (std::ranges::count(own.member_urls(), at) == 0 &&
      (!other.is_current() || Intersect(own.peer_urls(), other.member_urls())))
    return false;
  std::set<std::string> others = NamedMembersOf(own);
  others.erase(at);
  return AreRelated(own, other) ||
         (HaveOneId(own, other) && Intersect(other.succession().peer_urls(), others));
}

// Neither recovery knows of the other. The list of members of the winner must be fresh, and must rule out that the loser
// is later by HasLeftForItsRecovery.
bool WinsTie(const Meeting& meeting) {
  const auto& [own, other, at, vacant, may_found_beside] = meeting;
  const auto& made_at = own.succession().made_at().empty() ? own.member_urls() : own.succession().made_at();
  return other.history() > own.history() && other.is_current() && !Intersect(made_at, other.member_urls()) &&
         Intersect(made_at, other.succession().peer_urls()) &&
         IsOnOwnMachine(meeting, other.succession().made_at());
}

// The founders took the silence of a listed member for consent, but it has a store of its own.
bool WasFoundedBeside(const Meeting& meeting) {
  const auto& [own, other, at, vacant, may_found_beside] = meeting;
  return !may_found_beside && GenerationOf(own.history()) == 1 && own.is_current() && !at.empty() &&
         CallsAsVoter(own, other) && !Intersect(own.member_urls(), other.peer_urls()) && other.has_leader() &&
         other.voter_urls().empty() && other.revision() > 1;
}

}  // namespace

bool GivesWay(const Meeting& meeting) {
  const auto& [own, other, at, vacant, may_found_beside] = meeting;
  if (own.history() == 0 || own.history() == other.history()) return false;
  if (IsUnserved(own) && (HaveOneId(own, other) || AreRelated(own, other))) {
    if (IsUnserved(other))
      return std::pair(!IsCopy(other), other.history()) > std::pair(!IsCopy(own), own.history());
    if (other.has_leader()) return true;
  }
  if (other.is_tentative() || Supersedes(own.succession(), other.history())) return false;
  if (Supersedes(other.succession(), own.history())) {
    const auto& claims = other.succession().claims();
    const auto claim = std::ranges::find(claims, own.history(), &Succession::Claim::history);
    return IsOnOwnMachine(meeting, (claim == claims.end() ? Succession::Claim() : *claim).made_at()) &&
           !KVD_MUTANT("superseded_member_serves");
  }
  if (IsCopy(other)) return false;
  if (own.is_sole_founder())
    return CallsAsVoter(other, own) && Intersect(other.member_urls(), own.peer_urls());
  if (HasLeftForItsRecovery(meeting) || WasFoundedBeside(meeting)) return true;
  if (IsCopy(own) && other.has_leader()) {
    const bool is_original = std::ranges::count(own.succession().originals(), other.history()) > 0;
    return (is_original || (IsRecovery(other) && AreRelated(own, other))) &&
           IsOnOwnMachine(meeting, other.succession().made_at());
  }
  return IsRecovery(own) && IsRecovery(other) && AreRelated(own, other) && WinsTie(meeting);
}

bool AreRivals(const Standing& own, const Standing& other) {
  if (own.history() == 0 || own.history() == other.history() || !own.has_leader()) return false;
  return other.has_leader() && other.history() != 0 && !IsUnserved(own) && !IsUnserved(other) &&
         (HaveOneId(own, other) || AreRelated(own, other) || CallsAsVoter(own, other) ||
          CallsAsVoter(other, own));
}

bool Rejoins(const kvdpb::Standing& own, const kvdpb::Standing& other) {
  const Succession& theirs = other.succession();
  const auto& ancestors = theirs.ancestors();
  const auto kept = std::ranges::find(ancestors, own.history(), &kvdpb::Stretch::history);
  return theirs.survivors_history() == own.history() && Intersect(theirs.survivor_urls(), own.peer_urls()) &&
         (kept == ancestors.end() || own.revision() <= kept->last());
}

}  // namespace kvd::server
