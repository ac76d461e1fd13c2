#include "server/replica/read_rounds.h"

#include <algorithm>
#include <utility>

#include "base/bytes.h"

namespace kvd::server {

void ReadRounds::Add(Read read) {
  waiting_.push_back({std::move(read), next_round_});
}

size_t ReadRounds::FailUntil(base::Nanos deadline, Error error) {
  const size_t before = waiting_.size();
  for (; !waiting_.empty() && waiting_.front().read.deadline <= deadline; waiting_.pop_front())
    waiting_.front().read.done(error, 0);
  return before - waiting_.size();
}

bool ReadRounds::NeedsRound() const {
  if (waiting_.empty() || open_.size() >= kMostOpen) return false;
  return open_.empty() || waiting_.back().first_round == next_round_;
}

base::Nanos ReadRounds::TimeToNextRound(base::Nanos now) const {
  return open_.empty() ? base::Nanos(0) : std::max(open_.back() + kSpacing - now, base::Nanos(0));
}

std::string ReadRounds::NextToken() const {
  std::string token;
  base::AppendBigEndian64(token, first_token_ + next_round_);
  return token;
}

void ReadRounds::OnStarted(base::Nanos now) {
  ++next_round_;
  open_.push_back(now);
}

void ReadRounds::OnResponse(const raft::ReadState& response, base::Nanos now) {
  if (response.token.size() != sizeof(uint64_t)) return;
  const uint64_t round = base::LoadBigEndian64(response.token.data()) - first_token_;
  if (round >= next_round_) return;
  const uint64_t later_rounds = next_round_ - 1 - round;
  for (; open_.size() > later_rounds; open_.pop_front()) round_trip_ = now - open_.front();
  for (; !waiting_.empty() && waiting_.front().first_round <= round; waiting_.pop_front())
    waiting_.front().read.done(Error::kOk, response.index);
}

}  // namespace kvd::server
