// Linearizable reads without a log entry. The leader records its commit index, confirms with a round of
// heartbeats that it is still the leader, and answers with that index.
//
// All reads that arrive between two Readys share one round. The heartbeats of a round contain its number, and
// the followers return it. A quorum for one round also confirms all earlier rounds.
//
// A follower's request confirms the leader for that request alone. If the two are a quorum, it needs no round
// (docs/decisions/0053-reads-in-one-round-trip.md).
#include <algorithm>
#include <iterator>

#include "base/bytes.h"
#include "base/mutant.h"
#include "base/sites.h"
#include "raft/impl.h"

namespace kvd::raft {

using Impl = RaftCore::Impl;

namespace {
std::string RoundContext(uint64_t round) {
  std::string out;
  base::AppendBigEndian64(out, round);
  return out;
}
}  // namespace

bool Impl::ReadIndex(std::string token) {
  if (role_ == Role::kLeader) {
    new_reads_.push_back({id_, std::move(token)});
    return true;
  }
  if (leader_ == kNoNode) return false;
  std::vector<Entry> entries(1);
  entries[0].data = base::SharedBytes(std::move(token));
  // Not in `term`: a follower of etcd would panic when it forwards that.
  Send({.type = MessageType::kReadIndex, .to = leader_, .log_term = term_, .entries = std::move(entries)});
  return true;
}

void Impl::HandleReadRequest(const Message& m) {
  if (m.entries.size() != 1) return;
  new_reads_.push_back({m.from == kNoNode ? id_ : m.from, std::string(m.entries[0].data.view()), m.log_term});
}

void Impl::HandleReadResponse(const Message& m) {
  if (m.entries.size() != 1) return;
  // The index is committed, and an entry of this term is the leader's own. The append with that commit index may be
  // lost, or wait for the window.
  if (m.index > log_.commit() && log_.Matches(m.index, term_)) {
    log_.CommitTo(m.index);
    Trace(trace::CommitAdvanced{m.index, term_});
  }
  reads_.push_back({m.index, std::string(m.entries[0].data.view())});
}

bool Impl::IsConfirmedByRequest(const PendingRead& read) const {
  if (read.term == 0 || (read.term != term_ && !KVD_MUTANT("request_of_other_term_counts"))) return false;
  if (KVD_MUTANT("request_of_learner_counts") && IsLearner(conf_, read.from)) return conf_.voters.size() <= 3;
  auto confirms = [&](NodeId node) -> std::optional<bool> { return node == id_ || node == read.from; };
  return JointVoteOf(conf_, confirms) == VoteResult::kWon;
}

void Impl::AnswerConfirmedRequests() {
  const auto first =
      std::stable_partition(new_reads_.begin(), new_reads_.end(),
                            [this](const PendingRead& read) { return !IsConfirmedByRequest(read); });
  if (first == new_reads_.end()) return;
  KVD_PROBE("raft/read confirmed by its request");
  std::vector<PendingRead> confirmed(std::make_move_iterator(first),
                                     std::make_move_iterator(new_reads_.end()));
  new_reads_.erase(first, new_reads_.end());
  for (const PendingRead& read : confirmed) Trace(trace::ReadRequestCounted{read.from, read.term});
  AnswerReads(log_.commit(), std::move(confirmed));
}

// Whether this leader has committed an entry of its own term. Until then its commit index can be lower than
// what earlier leaders have acknowledged.
bool Impl::CommittedInTerm() const {
  return log_.Matches(log_.commit(), term_);
}

void Impl::StartReadRound() {
  if (!new_reads_.empty() && !CommittedInTerm()) KVD_PROBE("raft/reads wait for the first commit of a term");
  if (new_reads_.empty() || (!CommittedInTerm() && !KVD_MUTANT("read_before_own_term"))) return;
  if (KVD_MUTANT("lease_read_after_pause") && IsQuorumActive())
    return AnswerReads(log_.commit(), std::exchange(new_reads_, {}));
  if (KVD_MUTANT("read_without_quorum")) return AnswerReads(log_.commit(), std::exchange(new_reads_, {}));
  AnswerConfirmedRequests();
  if (new_reads_.empty()) return;
  ReadRound round{.id = ++next_round_, .index = log_.commit(), .reads = std::move(new_reads_), .acks = {id_}};
  new_reads_.clear();
  Trace(trace::ReadRound{round.id, round.reads.size(), round.index});
  rounds_.push_back(std::move(round));
  ConfirmReads(id_, RoundContext(next_round_));
  if (!rounds_.empty()) BroadcastHeartbeat(RoundContext(next_round_));
}

void Impl::SendHeartbeats() {
  BroadcastHeartbeat(rounds_.empty() ? std::string() : RoundContext(rounds_.back().id));
}

void Impl::ConfirmReads(NodeId from, const std::string& context) {
  if (context.size() != sizeof(uint64_t)) return;
  const uint64_t id = base::LoadBigEndian64(context.data());
  if (rounds_.empty() || id < rounds_.front().id || id > rounds_.back().id) return;
  const size_t at = id - rounds_.front().id;
  ReadRound& round = rounds_[at];
  if (std::find(round.acks.begin(), round.acks.end(), from) == round.acks.end()) round.acks.push_back(from);
  auto acked = [&round](NodeId node) -> std::optional<bool> {
    if (std::find(round.acks.begin(), round.acks.end(), node) == round.acks.end()) return std::nullopt;
    return true;
  };
  if (JointVoteOf(conf_, acked) != VoteResult::kWon) return;
  for (size_t i = 0; i <= at; ++i) {
    ReadRound done = std::move(rounds_.front());
    rounds_.pop_front();
    AnswerReads(done.index, std::move(done.reads));
  }
}

void Impl::AnswerReads(Index index, std::vector<PendingRead> reads) {
  Trace(trace::ReadReleased{index, reads.size()});
  for (PendingRead& read : reads) {
    if (read.from == id_) {
      reads_.push_back({index, std::move(read.token)});
      continue;
    }
    std::vector<Entry> entries(1);
    entries[0].data = base::SharedBytes(std::move(read.token));
    Send({.type = MessageType::kReadIndexResp,
          .to = read.from,
          .index = index,
          .entries = std::move(entries)});
  }
}

}  // namespace kvd::raft
