#include "server/lease/lessor.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <algorithm>
#include <atomic>
#include <deque>
#include <map>
#include <memory>
#include <set>
#include <thread>
#include <utility>

#include "base/executor.h"
#include "base/random.h"
#include "storage/engine/engine.h"
#include "storage/meta.h"
#include "storage/store.h"
#include "support/model_engine.h"
#include "support/sim_executor.h"

namespace kvd::server {
namespace {

using std::chrono::milliseconds;
using std::chrono::seconds;
using testing::ElementsAre;
using testing::IsEmpty;
using testing::UnorderedElementsAre;

class LessorTest : public testing::Test {
 protected:
  LessorTest() : scheduler_(1), executor_(scheduler_.NewExecutor("lease")) { Make({}); }

  void Make(Lessor::Options options) {
    options.on_expired = [this](uint64_t, const std::vector<int64_t>& ids) {
      batches_.push_back(ids.size());
      for (int64_t id : ids) expired_.push_back(id);
    };
    options.on_entry = [this](uint64_t, const LeaseEntry& entry, Lessor::Logged done) {
      for (const LeaseEntry::Item& item : entry.items) {
        if (item.remaining_ttl_s > 0) checkpoints_.push_back({item.id, item.remaining_ttl_s});
      }
      unapplied_.emplace_back(entry, std::move(done));
      if (!holds_entries_) ApplyNext();
    };
    lessor_ = std::make_unique<Lessor>(std::move(options), *executor_);
  }

  void Promote(base::Nanos extend) {
    lessor_->BeginTerm(++term_);
    lessor_->Promote(term_, extend);
  }
  void ApplyNext() {
    auto [entry, done] = std::move(unapplied_.front());
    unapplied_.pop_front();
    for (const LeaseRecord& record : lessor_->Apply(entry).records) stored_[record.id] = record;
    done(true);
  }
  // As a leader of etcd writes it.
  std::vector<LeaseRecord> Checkpoint(int64_t id, int64_t remaining_ttl_s) {
    return lessor_->Apply({.items = {{id, remaining_ttl_s}}}).records;
  }
  // Follows a leader that has said that the lease 1 of 100 s has 10 s left.
  void FollowWithACountedLease() {
    lessor_->BeginTerm(++term_);
    lessor_->Follow(true);
    ASSERT_TRUE(lessor_->Grant(1, 100).ok());
    changes_ =
        lessor_->Apply({.items = {{1, 0, seconds(100)}}, .promises = true, .time = {term_, seconds(90)}});
  }

  // What a renewal answered: its TTL, -1 if the lease was not found, -2 if the member does not lead; nothing
  // yet: 0.
  std::shared_ptr<int64_t> Renew(int64_t id) {
    auto answer = std::make_shared<int64_t>(0);
    const auto renew = [this, id, answer](bool) {
      lessor_->Renew(id, [answer](ErrorOr<int64_t> ttl) {
        ASSERT_EQ(*answer, 0) << "answered twice";
        *answer = ttl.ok() ? *ttl : ttl.error() == Error::kLeaseNotFound ? -1 : -2;
      });
    };
    lessor_->NeedsEntry({id}) ? lessor_->LogRenewals({id}, renew) : renew(true);
    scheduler_.RunFor(base::Nanos(0));
    return answer;
  }
  std::vector<std::string> KeysOf(int64_t id) {
    const ErrorOr<Lessor::Info> info = lessor_->TimeToLive(id, /*with_keys=*/true);
    return info.ok() ? info->keys : std::vector<std::string>();
  }
  int64_t Remaining(int64_t id) { return lessor_->TimeToLive(id, false)->remaining_ttl_s; }

  base::SimScheduler scheduler_;
  std::unique_ptr<base::Executor> executor_;
  std::vector<int64_t> expired_;
  std::vector<size_t> batches_;
  std::vector<std::pair<int64_t, int64_t>> checkpoints_;
  uint64_t term_ = 0;
  bool holds_entries_ = false;
  std::deque<std::pair<LeaseEntry, Lessor::Logged>> unapplied_;
  std::map<int64_t, LeaseRecord> stored_;
  Lessor::Changes changes_;
  std::unique_ptr<Lessor> lessor_;
};

TEST_F(LessorTest, MinimumTtlIsOneAndAHalfElectionTimeoutsRoundedUp) {
  EXPECT_EQ(MinLeaseTtlSeconds(milliseconds(1000)), 2);
  EXPECT_EQ(MinLeaseTtlSeconds(milliseconds(2000)), 3);
  EXPECT_EQ(MinLeaseTtlSeconds(milliseconds(100)), 1);
  EXPECT_EQ(MinLeaseTtlSeconds(milliseconds(5000)), 8);
}

TEST_F(LessorTest, GrantRaisesShortTtlsAndRefusesBadOnes) {
  EXPECT_EQ(lessor_->Grant(1, 0)->ttl_s, 2);
  EXPECT_EQ(lessor_->Grant(2, -5)->ttl_s, 2);
  EXPECT_EQ(lessor_->Grant(3, 60)->ttl_s, 60);
  EXPECT_EQ(lessor_->Grant(4, kMaxLeaseTtlSeconds)->ttl_s, kMaxLeaseTtlSeconds);
  EXPECT_EQ(lessor_->Grant(1, 60).error(), Error::kLeaseExists);
  EXPECT_EQ(lessor_->Grant(5, kMaxLeaseTtlSeconds + 1).error(), Error::kLeaseTtlTooLarge);
  EXPECT_EQ(lessor_->Grant(0, 60).error(), Error::kLeaseNotFound);
  EXPECT_EQ(lessor_->size(), 4u);
}

TEST_F(LessorTest, RevokeReturnsTheKeysInOrder) {
  ASSERT_TRUE(lessor_->Grant(1, 60).ok());
  ASSERT_TRUE(lessor_->Grant(2, 60).ok());
  storage::LeaseBinder& binder = lessor_->binder();
  for (const char* key : {"c", "a", "d", "b"}) binder.Attach(1, key);
  binder.Attach(2, "d");  // moves
  binder.Detach("b");
  binder.Detach("never seen");
  binder.Attach(2, "e");
  binder.Attach(2, "e");
  EXPECT_THAT(KeysOf(2), ElementsAre("d", "e"));
  EXPECT_THAT(*lessor_->Revoke(1), ElementsAre("a", "c"));
  EXPECT_EQ(lessor_->Revoke(1).error(), Error::kLeaseNotFound);
  EXPECT_FALSE(binder.Exists(1));
  EXPECT_TRUE(binder.Exists(2));
  binder.Detach("a");     // the store deletes the keys after the lease is gone
  binder.Attach(1, "a");  // nothing to hang on
  ASSERT_TRUE(lessor_->Grant(1, 60).ok());
  EXPECT_THAT(KeysOf(1), IsEmpty());
}

TEST_F(LessorTest, AllKeys_AsksOnceForEachInterval) {
  ASSERT_TRUE(lessor_->Grant(1, 60).ok());
  ASSERT_TRUE(lessor_->Grant(2, 60).ok());
  int asked = 0;
  const auto all_in = [&](int64_t lease, const std::vector<base::KeyInterval>& intervals) {
    asked = 0;
    return lessor_->AllKeys(lease, [&](std::string_view key) -> std::optional<base::KeyInterval> {
      ++asked;
      for (const base::KeyInterval& interval : intervals) {
        if (interval.Contains(key)) return interval;
      }
      return std::nullopt;
    });
  };
  const auto key = [](char first, int i) { return first + std::to_string(i); };
  const auto from_a_to_c = base::KeyInterval::Between("a", "c");
  const auto from_x = base::KeyInterval::From("x");
  EXPECT_TRUE(all_in(1, {})) << "the lease has no keys";
  EXPECT_TRUE(all_in(3, {})) << "there is no such lease";
  for (const int keys : {10, 5000}) {  // a few, and so many that they are kept in order
    for (int i = 0; i < keys; ++i) {
      lessor_->Attach(1, key('b', i));
      lessor_->Attach(1, key('y', i));
    }
    EXPECT_TRUE(all_in(1, {from_a_to_c, from_x}));
    EXPECT_TRUE(asked == 2 || keys == 10) << asked;
    EXPECT_FALSE(all_in(1, {from_a_to_c}));
    EXPECT_FALSE(all_in(1, {from_x}));
    lessor_->Attach(1, "d");
    EXPECT_FALSE(all_in(1, {from_a_to_c, from_x}));
    lessor_->Attach(2, "d");
    EXPECT_TRUE(all_in(1, {from_a_to_c, from_x}));
    EXPECT_FALSE(all_in(2, {from_a_to_c, from_x}));
    for (int i = 0; i < keys; ++i) lessor_->Detach(key('y', i));
    EXPECT_TRUE(all_in(1, {from_a_to_c}));
  }
  EXPECT_EQ(lessor_->Revoke(1)->size(), 5000u);
  EXPECT_TRUE(all_in(1, {}));
}

// Entries that attach and detach keys are applied meanwhile. A pause of this thread looks like a wait for the
// lock, so one round without either is enough.
TEST_F(LessorTest, ListOfManyKeys_DoesNotHoldTheLock) {
  constexpr size_t kKeys = 100'000;
  constexpr int kRounds = 100;
  ASSERT_TRUE(lessor_->Grant(1, 60).ok());
  auto key = [](size_t i) { return "a key that is longer than a short string " + std::to_string(i); };
  for (size_t i = 0; i < kKeys; ++i) lessor_->Attach(1, key(i));
  EXPECT_GT(lessor_->KeyListBytes(1), kKeys * key(0).size());

  base::Clock& clock = base::SystemClock();
  base::ThreadExecutor lists("lists");
  size_t changed = 0;
  bool waited = true;
  for (int round = 0; waited && round < kRounds; ++round) {
    std::atomic<bool> begun = false, ended = false;
    std::vector<std::string> keys;
    lists.Post([&] {
      begun = true;
      keys = KeysOf(1);
      ended = true;
    });
    while (!begun) std::this_thread::yield();
    const base::Nanos start = clock.Monotonic();
    base::Nanos last = start, longest{0};
    while (!ended) {
      const std::string moved = key(changed++ % kKeys);
      lessor_->Detach(moved);
      lessor_->Attach(1, moved);
      const base::Nanos now = clock.Monotonic();
      longest = std::max(longest, now - last);
      last = now;
    }
    waited = longest > (last - start) / 2;
    EXPECT_GE(keys.size(), kKeys - 1) << "at most one key is detached at a time";
    EXPECT_TRUE(std::is_sorted(keys.begin(), keys.end()));
  }
  EXPECT_FALSE(waited) << "changes wait until the list is made";

  // The keys of a lease that ends while they are listed.
  std::atomic<bool> begun = false;
  lists.Post([&] {
    begun = true;
    const size_t listed = KeysOf(1).size();
    EXPECT_TRUE(listed == kKeys || listed == 0) << listed;
  });
  while (!begun) std::this_thread::yield();
  EXPECT_EQ(lessor_->Revoke(1)->size(), kKeys);
  lists.Stop();
}

TEST_F(LessorTest, AttachmentsMatchAModel) {
  base::Random random(7);
  std::map<std::string, int64_t> model;
  for (int64_t id = 1; id <= 8; ++id) ASSERT_TRUE(lessor_->Grant(id, 60).ok());
  for (int step = 0; step < 20'000; ++step) {
    const std::string key = "k" + std::to_string(random.Below(200));
    const int64_t id = static_cast<int64_t>(1 + random.Below(8));
    if (random.Chance(0.6)) {
      lessor_->Attach(id, key);
      model[key] = id;
    } else if (random.Chance(0.95)) {
      lessor_->Detach(key);
      model.erase(key);
    } else {
      std::vector<std::string> want;
      for (const auto& [k, lease] : model) {
        if (lease == id) want.push_back(k);
      }
      EXPECT_EQ(lessor_->TimeToLive(id, true)->keys, want);
      EXPECT_EQ(*lessor_->Revoke(id), want);
      for (const std::string& k : want) model.erase(k);
      ASSERT_TRUE(lessor_->Grant(id, 60).ok());
    }
  }
}

TEST_F(LessorTest, FollowerNeverExpiresAndDoesNotRenew) {
  ASSERT_TRUE(lessor_->Grant(1, 5).ok());
  scheduler_.RunFor(seconds(3600));
  EXPECT_THAT(expired_, IsEmpty());
  EXPECT_EQ(*Renew(1), -2);
  EXPECT_EQ(Remaining(1), 5);
}

TEST_F(LessorTest, PrimaryHandsOutExpiredLeasesAndRepeatsUntilRevoked) {
  Promote(seconds(1));
  ASSERT_TRUE(lessor_->Grant(1, 5).ok());
  ASSERT_TRUE(lessor_->Grant(2, 60).ok());
  scheduler_.RunFor(milliseconds(4999));
  EXPECT_THAT(expired_, IsEmpty());
  scheduler_.RunFor(milliseconds(600));
  EXPECT_THAT(expired_, ElementsAre(1));
  EXPECT_TRUE(lessor_->Exists(1));  // only the log takes it away
  scheduler_.RunFor(milliseconds(2000));
  EXPECT_THAT(expired_, ElementsAre(1));
  scheduler_.RunFor(milliseconds(1500));
  EXPECT_THAT(expired_, ElementsAre(1, 1));
  ASSERT_TRUE(lessor_->Revoke(1).ok());
  scheduler_.RunFor(seconds(20));
  EXPECT_THAT(expired_, ElementsAre(1, 1));
}

TEST_F(LessorTest, RenewalKeepsALeaseAlive) {
  Promote(seconds(1));
  ASSERT_TRUE(lessor_->Grant(1, 5).ok());
  for (int i = 0; i < 20; ++i) {
    scheduler_.RunFor(seconds(4));
    EXPECT_EQ(Remaining(1), 1);
    EXPECT_EQ(*Renew(1), 5);
    EXPECT_EQ(Remaining(1), 5);
  }
  EXPECT_THAT(expired_, IsEmpty());
  scheduler_.RunFor(seconds(6));
  EXPECT_THAT(expired_, ElementsAre(1));
  EXPECT_EQ(*Renew(99), -1);
}

TEST_F(LessorTest, RenewOfAnExpiredLeaseWaitsForItsRevocation) {
  Promote(seconds(1));
  ASSERT_TRUE(lessor_->Grant(1, 5).ok());
  scheduler_.RunFor(seconds(5));
  const auto answer = Renew(1);
  EXPECT_EQ(*answer, 0);
  EXPECT_EQ(Remaining(1), 0);
  ASSERT_TRUE(lessor_->Revoke(1).ok());
  EXPECT_EQ(*answer, -1);
}

TEST_F(LessorTest, DemotionAnswersWaitingRenewals) {
  Promote(seconds(1));
  ASSERT_TRUE(lessor_->Grant(1, 5).ok());
  scheduler_.RunFor(seconds(5));
  const auto answer = Renew(1);
  lessor_->Demote();
  EXPECT_EQ(*answer, -2);
  const size_t handed_out = expired_.size();
  scheduler_.RunFor(seconds(60));
  EXPECT_EQ(expired_.size(), handed_out);
}

TEST_F(LessorTest, NewLeaderAfterOneOfEtcd_GivesEveryLeaseItsRecordedTime) {
  ASSERT_TRUE(lessor_->Grant(1, 10).ok());
  ASSERT_TRUE(lessor_->Grant(2, 100).ok());
  Checkpoint(2, 20);
  scheduler_.RunFor(seconds(1000));
  Promote(seconds(3));
  EXPECT_EQ(Remaining(1), 13);
  EXPECT_EQ(Remaining(2), 23);
  EXPECT_THAT(lessor_->Leases(), ElementsAre(1, 2));
  scheduler_.RunFor(milliseconds(12'900));
  EXPECT_THAT(expired_, IsEmpty());
  lessor_->Demote();
  lessor_->BeginTerm(++term_);
  Promote(seconds(3));  // led again: the full time again
  scheduler_.RunFor(milliseconds(12'900));
  EXPECT_THAT(expired_, IsEmpty());
  scheduler_.RunFor(milliseconds(700));
  EXPECT_THAT(expired_, ElementsAre(1));
}

TEST_F(LessorTest, NewLeader_GoesOnFromItsCount) {
  FollowWithACountedLease();
  scheduler_.RunFor(seconds(4));
  lessor_->Follow(false);
  scheduler_.RunFor(seconds(60));
  Promote(seconds(1));
  EXPECT_EQ(Remaining(1), 7);
}

// That leader may have renewed the lease.
TEST_F(LessorTest, TermWithoutAPromise_VoidsTheCounts) {
  FollowWithACountedLease();
  lessor_->BeginTerm(++term_);
  Promote(seconds(1));
  EXPECT_EQ(Remaining(1), 101);
}

TEST_F(LessorTest, StoredClock_CountsOnlyInItsOwnTerm) {
  FollowWithACountedLease();
  for (const auto& [applied_term, remaining] : {std::pair(term_, 11), std::pair(term_ + 1, 101)}) {
    Make({});
    lessor_->Recover(changes_.records.at(0));
    lessor_->RecoverClock(DecodeLeaseClock(EncodeLeaseClock(*changes_.clock)), applied_term);
    term_ = applied_term;
    Promote(seconds(1));
    EXPECT_EQ(Remaining(1), remaining);
  }
}

TEST_F(LessorTest, ReadingOfAnotherClock_RemovesTheStoredEnds) {
  FollowWithACountedLease();
  EXPECT_THAT(lessor_->Apply({.promises = true, .time = {term_, seconds(91)}}).records, IsEmpty());
  lessor_->BeginTerm(++term_);
  EXPECT_THAT(lessor_->Apply({.promises = true, .time = {term_, seconds(99)}}).records,
              ElementsAre(LeaseRecord{.id = 1, .ttl_s = 100}));
  Promote(seconds(1));
  EXPECT_EQ(Remaining(1), 101);
}

TEST_F(LessorTest, LeasesAreOrderedByExpiry) {
  Promote(seconds(0));
  ASSERT_TRUE(lessor_->Grant(1, 30).ok());
  ASSERT_TRUE(lessor_->Grant(2, 10).ok());
  ASSERT_TRUE(lessor_->Grant(3, 20).ok());
  EXPECT_THAT(lessor_->Leases(), ElementsAre(2, 3, 1));
  scheduler_.RunFor(seconds(5));
  EXPECT_EQ(*Renew(2), 10);
  EXPECT_EQ(*Renew(1), 30);
  EXPECT_THAT(lessor_->Leases(), ElementsAre(2, 3, 1));
  scheduler_.RunFor(seconds(9));
  EXPECT_EQ(*Renew(2), 10);
  scheduler_.RunFor(seconds(2));
  EXPECT_EQ(*Renew(3), 20);
  EXPECT_THAT(lessor_->Leases(), ElementsAre(2, 1, 3));
}

TEST_F(LessorTest, ExpiryIsHandedOutSomeAtATime_TheNextWhenTheyAreDone) {
  Make({.max_expired_at_once = 10});
  Promote(seconds(0));
  for (int64_t id = 1; id <= 35; ++id) ASSERT_TRUE(lessor_->Grant(id, 5).ok());
  scheduler_.RunFor(milliseconds(6600));
  EXPECT_THAT(batches_, ElementsAre(10));
  lessor_->ExpiredDone();
  scheduler_.RunFor(milliseconds(1));
  EXPECT_THAT(batches_, ElementsAre(10, 10));
  for (int i = 0; i < 3; ++i) {
    lessor_->ExpiredDone();
    scheduler_.RunFor(milliseconds(1));
  }
  EXPECT_THAT(batches_, ElementsAre(10, 10, 10, 5));
  std::set<int64_t> once(expired_.begin(), expired_.end());
  EXPECT_EQ(once.size(), 35u);
}

TEST_F(LessorTest, ExpiredThatAreNeverDone_AreHandedOutAgain) {
  Make({.max_expired_at_once = 10});
  Promote(seconds(0));
  for (int64_t id = 1; id <= 15; ++id) ASSERT_TRUE(lessor_->Grant(id, 5).ok());
  scheduler_.RunFor(milliseconds(6600));
  EXPECT_THAT(batches_, ElementsAre(10));
  scheduler_.RunFor(seconds(10));
  EXPECT_GE(batches_.size(), 3u);
  EXPECT_EQ(std::set<int64_t>(expired_.begin(), expired_.end()).size(), 15u);
}

TEST_F(LessorTest, PromotionSpreadsLeasesThatWouldExpireTogether) {
  Make({.max_expired_at_once = 10, .revokes_per_second = 20});  // so 15 a second are planned
  for (int64_t id = 1; id <= 150; ++id) ASSERT_TRUE(lessor_->Grant(id, 60).ok());
  Promote(seconds(1));
  auto run = [&](seconds length) {
    for (int i = 0; i < length.count() * 10; ++i) {
      scheduler_.RunFor(milliseconds(100));
      lessor_->ExpiredDone();
    }
  };
  // Nobody revokes them here, so some come twice.
  auto expired = [this] { return std::set<int64_t>(expired_.begin(), expired_.end()).size(); };
  run(seconds(61));
  EXPECT_LE(expired(), 10u);
  run(seconds(5));
  EXPECT_GE(expired(), 50u);
  EXPECT_LE(expired(), 100u);
}

TEST_F(LessorTest, ShortLivedLeasesOfALongTtlLeaveNothingBehind) {
  Promote(seconds(0));
  for (int64_t id = 1; id <= 20'000; ++id) {
    ASSERT_TRUE(lessor_->Grant(id, kMaxLeaseTtlSeconds).ok());
    ASSERT_TRUE(lessor_->Revoke(id).ok());
  }
  ASSERT_TRUE(lessor_->Grant(1, 5).ok());
  scheduler_.RunFor(seconds(6));
  EXPECT_THAT(expired_, ElementsAre(1));
}

TEST_F(LessorTest, CheckpointsTellWhatIsLeft) {
  Make({.checkpoint_interval = seconds(300)});
  Promote(seconds(0));
  ASSERT_TRUE(lessor_->Grant(1, 1000).ok());
  ASSERT_TRUE(lessor_->Grant(2, 200).ok());  // too short to be worth it
  scheduler_.RunFor(milliseconds(301'000));
  ASSERT_EQ(checkpoints_.size(), 1u);
  EXPECT_EQ(checkpoints_[0].first, 1);
  EXPECT_NEAR(checkpoints_[0].second, 700, 1);
  EXPECT_EQ(stored_[1].ttl_s, 1000);
  EXPECT_EQ(stored_[1].remaining_ttl_s, checkpoints_[0].second);
  scheduler_.RunFor(seconds(300));
  ASSERT_EQ(checkpoints_.size(), 2u);
  EXPECT_NEAR(checkpoints_[1].second, 400, 2);
  EXPECT_THAT(Checkpoint(99, 5), IsEmpty());
}

TEST_F(LessorTest, RenewOfACheckpointedLeaseWaitsUntilTheCheckpointIsCleared) {
  ASSERT_TRUE(lessor_->Grant(1, 1000).ok());
  stored_[1] = Checkpoint(1, 700).at(0);
  holds_entries_ = true;
  Promote(seconds(0));
  const auto answer = Renew(1);
  while (unapplied_.size() > 1) ApplyNext();
  EXPECT_EQ(*answer, 0);
  ApplyNext();
  EXPECT_EQ(*answer, 1000);
  EXPECT_EQ(stored_[1], (LeaseRecord{.id = 1, .ttl_s = 1000}));
  EXPECT_EQ(*Renew(1), 1000);
  EXPECT_THAT(unapplied_, IsEmpty());
}

// The entry with the lease's end is proposed but not applied when the renewal comes: it would shorten the lease for the
// next leader, had the renewal been answered before the log forgets it.
TEST_F(LessorTest, RenewalWaitsForAnEndThatIsUnderWay) {
  Promote(seconds(0));
  ASSERT_TRUE(lessor_->Grant(1, 1000).ok());
  EXPECT_EQ(*Renew(1), 1000);
  holds_entries_ = true;
  scheduler_.RunFor(seconds(502));
  ASSERT_EQ(unapplied_.size(), 1u);
  const auto answer = Renew(1);
  ApplyNext();
  EXPECT_TRUE(stored_[1].end);
  EXPECT_EQ(*answer, 0);
  ApplyNext();
  EXPECT_FALSE(stored_[1].end);
  EXPECT_EQ(*answer, 1000);
}

TEST_F(LessorTest, EndIsProposedBehindTheEntryOfARenewal_TheRenewalIsNotConfirmed) {
  Promote(seconds(0));
  ASSERT_TRUE(lessor_->Grant(1, 1000).ok());
  scheduler_.RunFor(seconds(1));
  holds_entries_ = true;
  const auto answer = Renew(1);
  lessor_->Apply({.wish = LeaseEntry::Wish::kAllEnds});
  scheduler_.RunFor(base::Nanos(0));
  ASSERT_EQ(unapplied_.size(), 2u);
  ApplyNext();
  EXPECT_EQ(*answer, -2);
  EXPECT_TRUE(lessor_->NeedsEntry({1}));
}

// kvd 0.8 applies an entry only up to the first lease that it does not have.
TEST_F(LessorTest, LeaseIsRevokedBeforeAnEntryOfRenewals_ThoseBehindItAreLoggedAgain) {
  Promote(seconds(0));
  for (int64_t id = 1; id <= 6; ++id) ASSERT_TRUE(lessor_->Grant(id, 1000).ok());
  scheduler_.RunFor(seconds(1));
  holds_entries_ = true;
  const auto log = [this](std::vector<int64_t> ids) {
    lessor_->LogRenewals(std::move(ids), [](bool ok) { EXPECT_TRUE(ok); });
    scheduler_.RunFor(base::Nanos(0));
  };
  log({1, 2, 3, 4});
  ASSERT_TRUE(lessor_->Revoke(2).ok());
  ApplyNext();
  EXPECT_THAT(lessor_->RenewAtOnce({1, 3, 4}), ElementsAre(1000, 1000, 1000));
  scheduler_.RunFor(base::Nanos(0));
  ASSERT_EQ(unapplied_.size(), 1u);
  EXPECT_THAT(unapplied_.front().first.items, ElementsAre(LeaseEntry::Item{3}, LeaseEntry::Item{4}));
  ApplyNext();

  log({5, 6});
  ApplyNext();
  scheduler_.RunFor(seconds(1));
  EXPECT_THAT(unapplied_, IsEmpty());
}

TEST_F(LessorTest, IdIsGrantedAgainBeforeTheOldEndIsApplied_TheNewEndFollowsAtOnce) {
  holds_entries_ = true;
  Promote(seconds(0));
  ASSERT_TRUE(lessor_->Grant(1, 5).ok());
  scheduler_.RunFor(base::Nanos(0));
  ASSERT_TRUE(lessor_->Revoke(1).ok());
  ASSERT_TRUE(lessor_->Grant(1, 1000).ok());
  holds_entries_ = false;
  ApplyNext();
  scheduler_.RunFor(base::Nanos(0));
  EXPECT_EQ(stored_[1].end, base::Nanos(seconds(1000)));
}

TEST_F(LessorTest, ClearForgetsEverything) {
  Promote(seconds(0));
  ASSERT_TRUE(lessor_->Grant(1, 5).ok());
  lessor_->Attach(1, "a");
  scheduler_.RunFor(seconds(5));
  const auto answer = Renew(1);
  lessor_->Clear();
  EXPECT_EQ(*answer, -2);
  EXPECT_EQ(lessor_->primary_in(), 0u);
  EXPECT_EQ(lessor_->size(), 0u);
  lessor_->Recover({.id = 1, .ttl_s = 1, .remaining_ttl_s = 0});
  EXPECT_THAT(KeysOf(1), IsEmpty());
  EXPECT_EQ(lessor_->TimeToLive(1, false)->granted_ttl_s, 2);
}

TEST_F(LessorTest, DestructionDropsWaitingRenewals) {
  Promote(seconds(0));
  ASSERT_TRUE(lessor_->Grant(1, 5).ok());
  scheduler_.RunFor(seconds(5));
  const auto answer = Renew(1);
  lessor_.reset();
  EXPECT_EQ(*answer, 0);
  EXPECT_EQ(answer.use_count(), 1);
  scheduler_.RunFor(seconds(5));
  EXPECT_THAT(expired_, UnorderedElementsAre(1));  // from before
}

class LessorStoreTest : public LessorTest {
 protected:
  LessorStoreTest() : background_(scheduler_.NewExecutor("background")), disk_(storage::NewModelDisk()) {
    Open();
  }
  ~LessorStoreTest() override { store_.reset(); }

  void Open() {
    store_.reset();
    store_ = *storage::Store::Open(storage::OpenModelEngine(disk_), *background_);
    store_->SetLeaseBinder(&lessor_->binder());
  }

  std::unique_ptr<base::Executor> background_;
  std::shared_ptr<storage::ModelDisk> disk_;
  std::unique_ptr<storage::Store> store_;
};

TEST_F(LessorStoreTest, LeasesAndTheirKeysComeBackFromTheStore) {
  auto batch = store_->BeginApply();
  for (int64_t id : {7, 8}) {
    const auto record = lessor_->Grant(id, 60);
    batch.PutTable(storage::Table::kLease, EncodeLeaseKey(id), EncodeLeaseRecord(*record));
  }
  batch.PutTable(storage::Table::kLease, EncodeLeaseKey(8), EncodeLeaseRecord(Checkpoint(8, 30).at(0)));
  EXPECT_EQ(batch.Put({.key = "x", .value = "v", .lease = 99}).error, storage::StoreError::kLeaseNotFound);
  EXPECT_TRUE(batch.Put({.key = "b", .value = "v", .lease = 7}).ok());
  EXPECT_TRUE(batch.Put({.key = "a", .value = "v", .lease = 7}).ok());
  EXPECT_TRUE(batch.Put({.key = "c", .value = "v", .lease = 7}).ok());
  EXPECT_TRUE(batch.Put({.key = "c", .value = "v", .lease = 8}).ok());  // moves
  EXPECT_TRUE(batch.Put({.key = "d", .value = "v", .lease = 8}).ok());
  EXPECT_TRUE(batch.Put({.key = "d", .value = "v"}).ok());  // detaches
  EXPECT_TRUE(batch.Put({.key = "e", .value = "v", .lease = 8}).ok());
  EXPECT_TRUE(batch.DeleteRange({.key = "e"}).ok());
  batch.Commit({.index = 1, .term = 1});
  EXPECT_THAT(KeysOf(7), ElementsAre("a", "b"));
  EXPECT_THAT(KeysOf(8), ElementsAre("c"));
  store_->Flush();

  Make({});
  Open();
  store_->ForEachInTable(storage::Table::kLease, [&](std::string_view, std::string_view value) {
    lessor_->Recover(*DecodeLeaseRecord(value));
  });
  store_->ForEachLeasedKey([&](std::string_view key, int64_t lease) { lessor_->Attach(lease, key); });
  EXPECT_THAT(KeysOf(7), ElementsAre("a", "b"));
  EXPECT_THAT(KeysOf(8), ElementsAre("c"));
  EXPECT_EQ(lessor_->TimeToLive(7, false)->granted_ttl_s, 60);
  Promote(seconds(1));
  EXPECT_EQ(Remaining(7), 61);
  EXPECT_EQ(Remaining(8), 31);
}

TEST_F(LessorStoreTest, EtcdsFiles_HaveNeitherTheEndsNorTheClock) {
  FollowWithACountedLease();
  auto batch = store_->BeginApply();
  batch.PutTable(storage::Table::kLease, EncodeLeaseKey(1), EncodeLeaseRecord(changes_.records.at(0)));
  batch.PutTable(storage::Table::kMeta, storage::kLeaseClockKey, EncodeLeaseClock(*changes_.clock));
  batch.Commit({.index = 1, .term = 1});
  std::vector<std::string> leases;
  store_->OpenImage()->ForEachRecord(
      [&](std::string_view bucket, std::string_view key, std::string_view value) {
        EXPECT_NE(key, storage::kLeaseClockKey);
        if (bucket == "lease") leases.emplace_back(value);
        return true;
      });
  EXPECT_THAT(leases, ElementsAre(EncodeLeaseRecord({.id = 1, .ttl_s = 100})));
}

TEST_F(LessorStoreTest, RevocationDeletesTheKeysInOneRevision) {
  auto batch = store_->BeginApply();
  ASSERT_TRUE(lessor_->Grant(7, 60).ok());
  for (const char* key : {"b", "c", "a"}) batch.Put({.key = key, .value = "v", .lease = 7});
  const auto keys = lessor_->Revoke(7);
  const int64_t before = batch.revision();
  EXPECT_EQ(batch.DeleteKeys(*keys).count, 3);
  EXPECT_EQ(batch.revision(), before + 1);
  batch.Commit({.index = 1, .term = 1});
  EXPECT_EQ(store_->live_keys(), 0);
}

}  // namespace
}  // namespace kvd::server
