#include "server/recovery/meeting.h"

#include <algorithm>
#include <tuple>

#include "base/mutant.h"
#include "server/recovery/intersect.h"

namespace kvd::server {
namespace {

// A forced cluster and a restore by etcdutl inherit the record of an earlier history.
bool BeganAlone(const kvdpb::Standing& member) {
  return member.history() != 0 && member.succession().history() == member.history();
}

bool IsCopy(const kvdpb::Standing& member) {
  return BeganAlone(member) && member.succession().is_copy();
}

bool IsUnserved(const kvdpb::Standing& member) {
  return member.is_tentative() && !member.has_served();
}

// A recovery comes before any copy. Otherwise the later one wins.
bool HasPrecedence(const kvdpb::Standing& a, const kvdpb::Standing& b) {
  const auto rank = [](const kvdpb::Standing& member) {
    return std::tuple(!IsCopy(member), member.succession().revision(), member.history());
  };
  return rank(a) > rank(b);
}

// Unrelated stores of the library can share the ID, so this alone stops no member that has served.
bool HaveOneId(const kvdpb::Standing& a, const kvdpb::Standing& b) {
  return a.cluster_id() == b.cluster_id() || Intersect(a.join_urls(), b.peer_urls()) ||
         Intersect(b.join_urls(), a.peer_urls());
}

bool SharePredecessor(const kvdpb::Standing& a, const kvdpb::Standing& b) {
  const auto is_before_b = [&theirs = b.succession()](const auto& histories) {
    return Intersect(histories, theirs.superseded()) || Intersect(histories, theirs.originals());
  };
  return is_before_b(a.succession().superseded()) || is_before_b(a.succession().originals());
}

bool ShareSource(const kvdpb::Standing& a, const kvdpb::Standing& b) {
  return a.succession().source_revision() != 0 && b.succession().source_revision() != 0 &&
         a.succession().source_history() == b.succession().source_history() && HaveOneId(a, b);
}

// The recovery was made for the machines of `old`, although it has found no trace of that history. Once the
// successor has further voters, the same picture is a later restore on each machine that has not reached it yet.
bool TookPlaceOf(const kvdpb::Standing& successor, const kvdpb::Standing& old) {
  const bool is_alone = successor.is_current() && successor.voter_urls().empty();
  return is_alone && HaveOneId(successor, old) && Intersect(successor.peer_urls(), old.voter_urls()) &&
         Intersect(successor.succession().peer_urls(), old.peer_urls());
}

bool IsOriginalOf(const kvdpb::Standing& member, const kvdpb::Standing& copy) {
  const auto& originals = copy.succession().originals();
  return std::ranges::count(originals, member.history()) > 0 ||
         Intersect(originals, member.succession().superseded());
}

// The address alone may be a typo in `member add` or `member update`, and belong to an unrelated cluster.
bool CallsAsVoter(const kvdpb::Standing& member, const kvdpb::Standing& called) {
  if (!member.has_leader() || called.name().empty()) return false;
  for (int i = 0; i < std::min(member.voter_urls_size(), member.voter_names_size()); ++i) {
    if (member.voter_names(i) == called.name() &&
        std::ranges::count(called.peer_urls(), member.voter_urls(i)) > 0)
      return true;
  }
  return false;
}

// Whether `b` gives way if `a` holds. It is never true in both directions.
bool Outranks(const kvdpb::Standing& a, const kvdpb::Standing& b) {
  if (b.history() == 0 || a.history() == b.history()) return false;
  if (Supersedes(a.succession(), b.history())) return !KVD_MUTANT("superseded_member_serves");
  if (Supersedes(b.succession(), a.history())) return false;
  if (b.is_sole_founder()) return !IsCopy(a) && CallsAsVoter(a, b) && a.revision() > b.revision();
  if (IsCopy(b) && !IsCopy(a) && a.has_leader() && IsOriginalOf(a, b)) return true;
  if (!BeganAlone(a)) return false;
  if (!BeganAlone(b)) return !IsCopy(a) && TookPlaceOf(a, b);
  return (SharePredecessor(a, b) || ShareSource(a, b) || TookPlaceOf(a, b)) && HasPrecedence(a, b);
}

// The part of a judgement that needs no comparison of writes.
bool Yields(const kvdpb::Standing& own, const kvdpb::Standing& other) {
  if (own.history() == 0 || own.history() == other.history()) return false;
  if (IsUnserved(own) && (HaveOneId(own, other) || SharePredecessor(own, other) ||
                          Supersedes(own.succession(), other.history()))) {
    if (IsUnserved(other)) return HasPrecedence(other, own);
    if (other.has_leader()) return true;
  }
  return !other.is_tentative() && Outranks(other, own);
}

// Whether `other` may be the cluster that has gone on without the recovery of `own`.
bool IsContender(const kvdpb::Standing& other, const kvdpb::Standing& own) {
  return Outranks(own, other) && !IsUnserved(other) && !other.is_sole_founder() &&
         (IsCopy(own) || !IsCopy(other));
}

}  // namespace

bool NeedsProbation(const Succession& succession) {
  return succession.history() != 0 || !succession.peer_urls().empty();
}

Judgement Judge(const kvdpb::Standing& own, std::span<const kvdpb::Standing> met, bool is_complete) {
  using Kind = Judgement::Kind;
  const auto to =
      std::ranges::find_if(met, [&own](const kvdpb::Standing& other) { return Yields(own, other); });
  if (to != met.end()) return {Kind::kGivesWay, &*to};
  if (!own.is_tentative()) return {Kind::kHolds};

  // A member that is behind must not judge its side by its own revision.
  kvdpb::Standing side = own;
  for (const kvdpb::Standing& peer : met) {
    if (own.history() == 0 || peer.history() != own.history()) continue;
    if (peer.has_leader() && !peer.is_tentative()) return {Kind::kHolds};
    side.set_revision(std::max(side.revision(), peer.revision()));
  }
  bool is_ahead = false;
  bool is_behind = false;
  for (const kvdpb::Standing& other : met) {
    if (!IsContender(other, own)) continue;
    const Divergence writes = DivergenceOf(side, other);
    (writes.own > writes.other ? is_ahead : is_behind) = true;
    if (writes.own > writes.other || !other.has_leader()) continue;
    // Until then, its log or another voter may have more writes.
    const bool knows_all = own.is_current() && (is_complete || own.voter_urls().empty());
    return knows_all ? Judgement{Kind::kGivesWay, &other} : Judgement{};
  }
  return {is_complete && (own.is_current() || (is_ahead && !is_behind)) ? Kind::kHolds : Kind::kUndecided};
}

bool AreRivals(const kvdpb::Standing& own, const kvdpb::Standing& other) {
  if (own.history() == 0 || !own.has_leader() || Outranks(own, other) || Outranks(other, own)) return false;
  // The notice of kvd 0.4 and 0.5 says nothing of its sender.
  if (other.cluster_id() == 0) return SharePredecessor(own, other);
  return other.has_leader() && other.history() != 0 && other.history() != own.history() && !IsUnserved(own) &&
         !IsUnserved(other) &&
         (HaveOneId(own, other) || CallsAsVoter(own, other) || CallsAsVoter(other, own));
}

bool Rejoins(const kvdpb::Standing& own, const kvdpb::Standing& other) {
  const Succession& theirs = other.succession();
  const auto& ancestors = theirs.ancestors();
  const auto kept = std::ranges::find(ancestors, own.history(), &kvdpb::Stretch::history);
  return theirs.survivors_history() == own.history() && Intersect(theirs.survivor_urls(), own.peer_urls()) &&
         (kept == ancestors.end() || own.revision() <= kept->last());
}

}  // namespace kvd::server
