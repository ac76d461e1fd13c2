#include "raft_checker.h"

#include <algorithm>
#include <tuple>
#include <variant>

#include "absl/functional/function_ref.h"
#include "absl/strings/str_format.h"
#include "base/crc32c.h"
#include "base/strings.h"
#include "server/requests/log_entry.h"

namespace kvd::sim {

using raft::Index;
using raft::NodeId;
using raft::Term;
namespace trace = raft::trace;

namespace {
bool IsQuorum(const raft::ConfState& membership, absl::FunctionRef<bool(NodeId)> counts) {
  const auto is_majority = [&](const std::vector<NodeId>& voters) {
    return 2 * std::ranges::count_if(voters, counts) > std::ssize(voters);
  };
  const std::vector<NodeId>& outgoing = membership.voters_outgoing;
  return is_majority(membership.voters) && (outgoing.empty() || is_majority(outgoing));
}
}  // namespace

RaftChecker::Mark RaftChecker::MarkOf(const raft::Entry& entry) {
  const bool is_normal = entry.type == raft::EntryType::kNormal;
  server::LogRequest request;
  const bool has_request = is_normal && server::DecodeLogEntry(entry.data.view(), &request);
  return {entry.term, base::Crc32c(static_cast<uint32_t>(entry.type), entry.data.view()), !is_normal,
          has_request ? request.id : 0};
}

std::pair<bool, Term> RaftChecker::Member::TermAt(Index index) const {
  if (index == before) return {true, before_term};
  if (!Holds(index)) return {false, 0};
  return {true, At(index).term};
}

void RaftChecker::Member::Keep(Index last_kept) {
  log.resize(std::min<size_t>(log.size(), last_kept > before ? last_kept - before : 0));
}

void RaftChecker::Fail(const std::string& checker, NodeId id, const std::string& what) {
  verdict_.Fail(checker, base::StrCat("member ", absl::Hex(id), ": ", what));
}

bool RaftChecker::KeepsPromises(const Member& before, const raft::HardState& hard, const raft::LogView& log,
                                bool disk_has_lied, std::string* why_not) {
  if (hard.term < before.promised_term) {
    *why_not =
        base::StrCat("it is back in term ", hard.term, " and has answered in term ", before.promised_term);
    return false;
  }
  auto vote = before.votes.find(hard.term);
  if (vote != before.votes.end() && hard.vote != vote->second) {
    *why_not = base::StrCat("it has forgotten its vote of term ", hard.term);
    return false;
  }
  auto [index, term] = before.acknowledged;
  // A leader counts for the quorum with its own log. It is not known whether that was needed, so after
  // ignored syncs the member must have everything that it committed as leader.
  if (disk_has_lied && before.led_commit.first > index) std::tie(index, term) = before.led_commit;
  if (index >= log.FirstIndex() && log.TermAt(index) != std::optional<Term>(term)) {
    *why_not = base::StrCat("its log ends at ", log.LastIndex(), " and it has acknowledged entry ", index,
                            " of term ", term);
    return false;
  }
  return true;
}

bool RaftChecker::OnStart(NodeId node, const raft::HardState& hard, const raft::LogView& log,
                          bool disk_has_lied) {
  Member& m = members_[node];
  std::string why_not;
  if (!KeepsPromises(m, hard, log, disk_has_lied, &why_not)) {
    if (!disk_has_lied) Fail("promises", node, why_not);
    return false;
  }
  // IDs begin with the member and its time. After a step of its clock, a new process may use one again.
  std::erase_if(requests_, [node](const auto& known) { return known.first.first >> 48 == (node & 0xffff); });
  m.term = hard.term;
  m.role = raft::Role::kFollower;
  m.before = log.FirstIndex() - 1;
  m.before_term = log.TermAt(m.before).value_or(0);
  m.log.clear();
  std::vector<raft::Entry> entries;
  log.Entries(log.FirstIndex(), log.LastIndex() + 1, raft::kNoLimit, &entries);
  for (const raft::Entry& entry : entries) {
    m.log.push_back(MarkOf(entry));
    See(node, m, entry.index);
  }
  m.commit = m.before;
  Commit(node, m, hard.commit, hard.term);
  return true;
}

void RaftChecker::OnEvent(NodeId node, const trace::Event& event) {
  auto m = members_.find(node);
  if (m == members_.end()) return;
  std::visit([&](const auto& e) { Handle(node, m->second, e); }, event);
}

void RaftChecker::SeeTerm(NodeId id, Member& m, Term term) {
  if (term < m.term) Fail("terms", id, base::StrCat("goes from term ", m.term, " back to ", term));
  m.term = std::max(m.term, term);
}

void RaftChecker::Lead(NodeId id, Term term) {
  auto [leader, first] = leaders_.try_emplace(term, id);
  if (!first && leader->second != id) {
    Fail("one leader", id, absl::StrFormat("leads in term %d, as %x does", uint64_t{term}, leader->second));
  }
}

void RaftChecker::Handle(NodeId id, Member& m, const trace::RoleChanged& e) {
  SeeTerm(id, m, e.term);
  m.role = e.to;
  if (e.to != raft::Role::kLeader) return;
  Lead(id, e.term);
  m.votes[e.term] = id;
  m.promised_term = std::max(m.promised_term, e.term);
  // A leader must have every entry that was committed in an earlier term. Logs that share an entry are equal
  // up to it, so checking the last one is enough.
  auto last = std::find_if(committed_.rbegin(), committed_.rend(),
                           [&](const auto& c) { return c.second.in_term < e.term; });
  if (last == committed_.rend() || last->first <= m.before) return;
  auto [known, term] = m.TermAt(last->first);
  if (!known || term != last->second.mark.term) {
    Fail("leader completeness", id,
         base::StrCat("leads in term ", e.term, " without entry ", last->first, " of term ",
                      last->second.mark.term, ", committed in term ", last->second.in_term));
  }
}

// Records an entry of a log, and compares it with the same entry of other logs.
void RaftChecker::See(NodeId id, const Member& m, Index index) {
  const Mark& mark = m.At(index);
  auto [known, before] = m.TermAt(index - 1);
  if (!known) return;
  auto [seen, first] = entries_.try_emplace({index, mark.term}, mark, before);
  if (!first && (seen->second.first != mark || seen->second.second != before)) {
    Fail("log matching", id,
         base::StrCat("entry ", index, " of term ", mark.term, " is not the one that others hold"));
  }
  if (before > mark.term) {
    Fail("log matching", id,
         base::StrCat("entry ", index, " of term ", mark.term, " follows one of term ", before));
  }
}

void RaftChecker::Handle(NodeId id, Member& m, const trace::EntriesAppended& e) {
  SeeTerm(id, m, e.term);
  if (e.first > m.last() + 1 || e.first <= m.before) {
    return Fail("log matching", id,
                base::StrCat("appends at ", e.first, " to a log that ends at ", m.last()));
  }
  m.Keep(e.first - 1);
  bool pending = false;
  for (Index i = m.commit + 1; i <= m.last(); ++i)
    pending = pending || (m.Holds(i) && m.At(i).changes_members);
  for (const raft::Entry& entry : e.entries) {
    Mark mark = MarkOf(entry);
    if (m.role == raft::Role::kLeader && mark.changes_members) {
      if (pending)
        Fail("one change", id, base::StrCat("proposes a second change of the members at ", entry.index));
      pending = true;
    }
    m.log.push_back(mark);
    See(id, m, entry.index);
  }
}

void RaftChecker::Handle(NodeId id, Member& m, const trace::LogTruncated& e) {
  if (m.role == raft::Role::kLeader) Fail("leader's log", id, base::StrCat("drops its own entry ", e.from));
  if (e.from <= m.commit) Fail("commit", id, base::StrCat("drops entry ", e.from, ", which is committed"));
  m.Keep(e.from - 1);
  // A new leader may replace entries that were acknowledged to an earlier one.
  if (m.acknowledged.first >= e.from) {
    auto [known, term] = m.TermAt(e.from - 1);
    m.acknowledged = known ? std::make_pair(e.from - 1, term) : std::make_pair(Index{0}, Term{0});
  }
}

void RaftChecker::SeeRequest(NodeId id, Index index, const Mark& mark) {
  if (mark.request == 0) return;
  const auto [known, first] = requests_.try_emplace({mark.request, mark.hash}, index);
  if (first) return;
  Fail("once", id,
       base::StrCat("commits request ", absl::Hex(mark.request), " as entry ", index, ", and entry ",
                    known->second, " has it too"));
}

void RaftChecker::Commit(NodeId id, Member& m, Index index, Term in_term) {
  if (index < m.commit) return Fail("commit", id, base::StrCat("goes back from ", m.commit, " to ", index));
  for (Index i = m.commit + 1; i <= index; ++i) {
    if (i <= m.before) continue;
    if (!m.Holds(i)) return Fail("commit", id, base::StrCat("commits entry ", i, ", which it does not hold"));
    auto [known, first] = committed_.try_emplace(i, Committed{m.At(i), in_term});
    if (!first && known->second.mark != m.At(i)) {
      return Fail("commit", id,
                  base::StrCat("commits entry ", i, " of term ", m.At(i).term,
                               ", another member has committed one of term ", known->second.mark.term));
    }
    if (first) SeeRequest(id, i, m.At(i));
    known->second.in_term = std::min(known->second.in_term, in_term);
  }
  m.commit = index;
  // The leader may have been part of the quorum.
  if (m.role == raft::Role::kLeader) m.led_commit = {index, m.TermAt(index).second};
}

void RaftChecker::Handle(NodeId id, Member& m, const trace::CommitAdvanced& e) {
  SeeTerm(id, m, e.term);
  if (m.role == raft::Role::kLeader && m.TermAt(e.commit) != std::make_pair(true, e.term)) {
    Fail("own term", id,
         base::StrCat("leads in term ", e.term, " and commits entry ", e.commit, " of another by counting"));
  }
  Commit(id, m, e.commit, e.term);
}

void RaftChecker::Handle(NodeId id, Member& m, const trace::SnapshotReceived& e) {
  if (e.verdict != trace::SnapshotVerdict::kRestored) return;
  if (e.index < m.commit)
    Fail("commit", id, base::StrCat("takes a snapshot of ", e.index, " behind its commit index"));
  auto known = committed_.find(e.index);
  if (known == committed_.end() || known->second.mark.term != e.term) {
    Fail("commit", id,
         base::StrCat("takes a snapshot of entry ", e.index, " of term ", e.term,
                      ", which nobody has committed"));
  }
  if (m.Holds(e.index) && m.At(e.index).term == e.term) {
    Fail("log matching", id, base::StrCat("takes a snapshot of entry ", e.index, ", which it holds"));
  }
  m.log.clear();
  m.before = m.commit = e.index;
  m.before_term = e.term;
  // As in LogTruncated: its entries from there on were acknowledged to an earlier leader, and not committed.
  if (m.acknowledged.first >= e.index) m.acknowledged = {e.index, e.term};
}

// All simulated members are correct, so no message may be refused.
void RaftChecker::Handle(NodeId id, Member&, const trace::MessageRefused& e) {
  Fail("messages", id,
       base::StrCat("refuses a message of member ", absl::Hex(e.from), " in term ", e.term, ": ",
                    raft::StepResultName(e.why)));
}

void RaftChecker::Handle(NodeId id, Member& m, const trace::ReadRequestCounted& e) {
  if (e.term == m.term &&
      IsQuorum(m.membership, [&](NodeId voter) { return voter == id || voter == e.from; }))
    return;
  Fail("read quorum", id,
       base::StrCat("leads in term ", m.term, " and counts a request of member ", absl::Hex(e.from),
                    " of term ", e.term));
}

void RaftChecker::Handle(NodeId id, Member& m, const trace::Campaigned& e) {
  if (e.kind != trace::CampaignKind::kElection && e.kind != trace::CampaignKind::kEarlyElection) return;
  const auto has_granted = [&](NodeId voter) {
    const auto found = members_.find(voter);
    return voter == id || (found != members_.end() && found->second.pre_votes.contains({e.term, id}));
  };
  if (!IsQuorum(m.membership, has_granted))
    Fail("pre-votes", id, base::StrCat("begins term ", e.term, " without a majority of pre-votes"));
}

void RaftChecker::Handle(NodeId id, Member&, const trace::LeaderSuspected& e) {
  if (e.cause == raft::SuspicionCause::kSilence && !consenting_.contains(e.term))
    Fail("consent", id, base::StrCat("suspects the leader of term ", e.term, " before the election timeout"));
}

void RaftChecker::OnSend(const raft::Message& message) {
  if (message.type == raft::MessageType::kHeartbeat && message.reject_hint != 0)
    consenting_.insert(message.term);
  auto found = members_.find(message.from);
  if (found == members_.end()) return;
  Member& m = found->second;
  if (message.type == raft::MessageType::kVoteResp && !message.reject) {
    m.promised_term = std::max(m.promised_term, message.term);
    auto [vote, first] = m.votes.try_emplace(message.term, message.to);
    if (!first && vote->second != message.to) {
      Fail("promises", message.from, base::StrCat("votes twice in term ", message.term));
    }
  }
  if (message.type != raft::MessageType::kAppResp || message.reject || message.index == 0) return;
  // An acknowledgement to an earlier leader does not count, because its entries may have been replaced.
  if (message.term != m.term || message.index <= m.acknowledged.first) return;
  m.promised_term = std::max(m.promised_term, message.term);
  auto [known, term] = m.TermAt(message.index);
  if (known) m.acknowledged = {message.index, term};
}

}  // namespace kvd::sim
