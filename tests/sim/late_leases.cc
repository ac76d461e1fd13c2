#include "late_leases.h"

#include <algorithm>
#include <optional>

#include "absl/strings/str_cat.h"

namespace kvd::sim {
namespace {

constexpr base::Nanos kSampleEvery = std::chrono::milliseconds(50);
// A member keeps up if it has applied what the leader had so many samples ago.
constexpr size_t kSamplesBehind = 4;

}  // namespace

void LateLeases::ObserveTerms(base::Nanos now) {
  for (size_t i = 0; i < cluster_.size(); ++i) {
    if (!cluster_.alive(i) || !cluster_.node(i).replica().is_leader()) continue;
    server::Replica& replica = cluster_.node(i).replica();
    const server::RaftDriver::State state = replica.driver().state();
    Term& term = terms_.try_emplace(state.term, Term{now, state.last_index}).first->second;
    // With a few writes of clients before it, the promise of the leader is among these entries.
    if (replica.applier().applied_index() >= std::max<uint64_t>(term.first_index + 1, state.last_index) ||
        replica.applier().applied_index() > term.first_index + 2 * swarm_.clients)
      term.has_settled = true;
  }
}

void LateLeases::Observe() {
  const base::Nanos now = cluster_.scheduler().clock().Monotonic();
  ObserveTerms(now);
  if (!samples_.empty() && now < samples_.back().at + kSampleEvery) return;
  const std::optional<size_t> leader = cluster_.Leader();
  Sample sample{.at = now, .is_calm = leader && samples_.size() >= kSamplesBehind};
  if (leader) sample.last_index = cluster_.node(*leader).replica().driver().state().last_index;
  for (size_t i = 0; i < cluster_.size(); ++i) {
    sample.lives += cluster_.life(i);
    sample.snapshots += static_cast<uint64_t>(cluster_.snapshots_received(i));
    if (!sample.is_calm || !cluster_.booted(i) || cluster_.removed(i)) continue;
    const uint64_t due = samples_[samples_.size() - kSamplesBehind].last_index;
    sample.is_calm = cluster_.alive(i) && !cluster_.paused(i) &&
                     cluster_.node(i).replica().driver().leader() == cluster_.id(*leader) &&
                     cluster_.node(i).replica().applier().applied_index() >= due;
  }
  samples_.push_back(sample);
}

base::Nanos LateLeases::Allowed(base::Nanos ttl, bool was_renewed, const Sample& from,
                                const Sample& to) const {
  using std::chrono::milliseconds;
  using std::chrono::seconds;
  // A renewed lease is counted again after half of its TTL, and two leaders may give it the whole TTL before that.
  const base::Nanos life = was_renewed ? 2 * ttl + seconds(4) + 4 * swarm_.election() : ttl;
  base::Nanos allowed = life + 2 * swarm_.election() + seconds(swarm_.buggify ? 6 : 2);
  for (const auto& [number, term] : terms_) {
    if (term.began < from.at - seconds(1) || term.began > to.at) continue;
    // A new leader goes on from a reading that is as old as an entry takes.
    allowed += term.has_settled ? milliseconds(20) + 4 * swarm_.cluster.max_delay : life;
  }
  // A member that has lost its count can be elected before it has asked for the time.
  allowed += (to.lives - from.lives) / 2 * std::max<base::Nanos>(ttl / 5, seconds(1));
  if (to.snapshots != from.snapshots) allowed += life;
  return base::Nanos(
      static_cast<int64_t>(static_cast<double>(allowed.count()) / (1 - swarm_.cluster.max_drift)));
}

void LateLeases::Check(const Ops& ops, const Truth& truth, Verdict& verdict) const {
  const auto sample_at = [this](base::Nanos time) {
    return static_cast<size_t>(std::ranges::lower_bound(samples_, time, {}, &Sample::at) - samples_.begin());
  };
  std::vector<bool> is_held_up(samples_.size());
  std::map<int64_t, base::Nanos> renewed_until;
  for (const Op& op : ops) {
    if (op.kind != Op::Kind::kKeepAlive) continue;
    const base::Nanos took = op.ok() ? *op.returned - op.invoked : swarm_.cluster.node.RequestTimeout();
    const base::Nanos ended =
        op.returned && op.error == Error::kLeaseNotFound ? *op.returned : op.invoked + took;
    renewed_until[op.lease] = std::max(renewed_until[op.lease], ended);
    if (ended - op.invoked < 4 * kSampleEvery) continue;
    for (size_t i = sample_at(op.invoked); i < sample_at(2 * ended - op.invoked); ++i) is_held_up[i] = true;
  }
  for (const Op& op : ops) {
    if (op.kind != Op::Kind::kGrant || !op.ok()) continue;
    const auto renewed = renewed_until.find(op.lease);
    const bool was_renewed = renewed != renewed_until.end();
    const auto end = truth.ended_leases().find(op.lease);
    const size_t from = sample_at(was_renewed ? std::max(renewed->second, *op.returned) : *op.returned);
    const size_t to = sample_at(end == truth.ended_leases().end() ? base::Nanos::max() : end->second);
    if (from >= to) continue;
    base::Nanos calm{0};
    for (size_t i = from; i < to; ++i) {
      if (samples_[i].is_calm && !is_held_up[i]) calm += kSampleEvery;
    }
    if (calm > Allowed(std::chrono::seconds(op.ttl_s), was_renewed, samples_[from], samples_[to - 1])) {
      return verdict.Fail("lease late", absl::StrCat("it has lived for ", calm.count() / 1'000'000,
                                                     " calm ms without a renewal: ", op.Describe()));
    }
  }
}

}  // namespace kvd::sim
