#include "storage/history_census.h"

#include <algorithm>
#include <iterator>

#include "base/check.h"
#include "base/strings.h"

namespace kvd::storage {
namespace {

// first + (first + 1) + ..., with `count` terms, modulo 2^64.
uint64_t SumOfRevisions(int64_t first, uint64_t count) {
  const uint64_t steps = count % 2 == 0 ? count / 2 * (count - 1) : (count - 1) / 2 * count;
  return count * static_cast<uint64_t>(first) + steps;
}

}  // namespace

void FailIncompleteRead(Engine& engine, std::string_view what, Tally read, Tally expected) {
  engine.damage().Report(
      base::StrCat("the database returned other records than the key index expects: ", what, " has ",
                   read.records, " of ", expected.records, " records, with the revision sum ",
                   read.revision_sum, " of ", expected.revision_sum));
}

void HistoryCensus::Reset(int64_t compact_revision) {
  base::MutexLock removal(removal_mu_);
  base::MutexLock lock(mu_);
  removed_ = removed_at_highest_ = added_ = {};
  highest_removed_ = end_ = 0;
  runs_.clear();
  floor_ = compact_revision;
}

void HistoryCensus::Add(int64_t revision, uint64_t records) {
  base::MutexLock lock(mu_);
  if (revision >= floor_) {
    KVD_CHECK(revision >= end_, "the revisions of the history must ascend");
    if (!runs_.empty() && revision > end_) runs_.push_back({end_, 0, added_});
    if (runs_.empty() || runs_.back().records_each != records) runs_.push_back({revision, records, added_});
    end_ = revision + 1;
  }
  added_.Add(revision, records);
}

bool HistoryCensus::Remove(absl::Span<const DeadVersion> versions, Engine& engine, WriteBatch& deletions) {
  base::MutexLock removal(removal_mu_);
  if (!engine.TryWrite(deletions)) return false;
  for (const DeadVersion& version : versions) {
    const int64_t revision = version.revision.main;
    removed_.Add(revision);
    if (revision > highest_removed_) {
      highest_removed_ = revision;
      removed_at_highest_ = {};
    }
    if (revision == highest_removed_) removed_at_highest_.Add(revision);
  }
  return true;
}

void HistoryCensus::ForgetBelow(int64_t revision) {
  base::MutexLock lock(mu_);
  floor_ = std::max(floor_, revision);
  while (runs_.size() > 1 && runs_[1].first <= floor_) runs_.pop_front();
}

Tally HistoryCensus::AddedBelow(int64_t revision) const {
  if (runs_.empty() || revision >= end_) return added_;
  if (revision <= runs_.front().first) return runs_.front().before;
  const Run& run = *std::prev(std::upper_bound(
      runs_.begin(), runs_.end(), revision, [](int64_t wanted, const Run& r) { return wanted < r.first; }));
  const auto revisions = static_cast<uint64_t>(revision - run.first);
  return run.before +
         Tally{revisions * run.records_each, SumOfRevisions(run.first, revisions) * run.records_each};
}

std::optional<Tally> HistoryCensus::Between(int64_t first, int64_t last) const {
  base::MutexLock lock(mu_);
  if (first < floor_) return std::nullopt;
  return last < first ? Tally{} : AddedBelow(last + 1) - AddedBelow(first);
}

HistoryCensus::Snapshot HistoryCensus::BetweenRemovals::UpTo(int64_t last, Engine& engine) const {
  Snapshot snapshot{engine.TakeSnapshot(), {}};
  base::MutexLock lock(census_.mu_);
  snapshot.records = census_.AddedBelow(last + 1) - census_.removed_;
  return snapshot;
}

HistoryCensus::Snapshot HistoryCensus::BetweenRemovals::RemovedAt(int64_t compact_revision,
                                                                  Engine& engine) const {
  return {engine.TakeSnapshot(),
          census_.highest_removed_ == compact_revision ? census_.removed_at_highest_ : Tally{}};
}

}  // namespace kvd::storage
