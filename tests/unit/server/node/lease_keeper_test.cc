#include "server/node/lease_keeper.h"

#include <gtest/gtest.h>

#include <map>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "fake_cluster_access.h"
#include "support/sim_executor.h"

namespace kvd::server {
namespace {

using std::chrono::seconds;
using Numbers = std::vector<int64_t>;

constexpr int64_t kLease = 77;

class LeaseKeeperTest : public ::testing::Test {
 protected:
  LeaseKeeperTest() {
    EXPECT_TRUE(lessor_.Grant(kLease, 10).ok());
    cluster_.state.leader_is_kvd = true;
  }

  void Lead(int term) {
    cluster_.state.role = raft::Role::kLeader;
    cluster_.state.term = term;
    consensus_->Post([this] { keeper_.OnStateChange(cluster_.state); });
    world_.RunFor(std::chrono::milliseconds(1));
  }
  void Follow() {
    cluster_.state.role = raft::Role::kFollower;
    cluster_.state.leader = 2;
    consensus_->Post([this] { keeper_.OnStateChange(cluster_.state); });
    world_.RunFor(std::chrono::milliseconds(1));
  }
  // Each response lands in told_: the time to live, or -1 if there is no such lease.
  void Ask(int64_t id, bool keys = false) {
    keeper_.TimeToLive(id, keys, [this, id](Error error, const Lessor::Info& info) {
      if (error != Error::kOk && error != Error::kLeaseNotFound) return errors_.push_back(error);
      told_[id] = error == Error::kOk ? info.remaining_ttl_s : -1;
    });
  }
  void ApplyFirstEntryOf(int term) {
    apply_->Post([this, term] { keeper_.OnAppliedTerm(term); });
    world_.RunFor(std::chrono::milliseconds(1));
  }
  // Empty while the renewal waits.
  Numbers Renew(Numbers ids) {
    renewed_.clear();
    keeper_.Renew(std::move(ids), [this](Error error, Numbers ttls) {
      EXPECT_EQ(error, Error::kOk);
      renewed_ = std::move(ttls);
    });
    world_.RunFor(base::Nanos(0));  // for the entry of a first renewal
    return renewed_;
  }
  void ReadsTake(base::Nanos time, Error result) {
    cluster_.read = [this, time, result](AppliedWaiters::Callback done) {
      background_->PostAfter(time, [result, reply = std::move(done)]() mutable { reply(result); });
    };
  }

  Numbers renewed_;
  std::map<int64_t, int64_t> told_;
  std::vector<Error> errors_;
  base::SimScheduler world_{1};
  std::unique_ptr<base::Executor> consensus_ = world_.NewExecutor("consensus");
  std::unique_ptr<base::Executor> apply_ = world_.NewExecutor("apply");
  std::unique_ptr<base::Executor> background_ = world_.NewExecutor("background");
  std::unique_ptr<base::Executor> lists_ = world_.NewExecutor("lists");
  FakeClusterAccess cluster_;
  Lessor lessor_{Lessor::Options{.on_expired =
                                     [this](uint64_t term, std::vector<int64_t> ids) {
                                       keeper_.RevokeExpired(raft::Term(term), ids);
                                     },
                                 .on_entry =
                                     [this](uint64_t, const LeaseEntry& entry, Lessor::Logged done) {
                                       lessor_.Apply(entry);
                                       done(true);
                                     }},
                 *background_};
  LeaseKeeper keeper_{{.request_timeout = seconds(7), .election_timeout = seconds(1), .applied_term = 3},
                      lessor_,
                      cluster_,
                      *consensus_,
                      *apply_,
                      *background_,
                      *lists_};
};

// Before that it may not know all renewals that earlier leaders have answered.
TEST_F(LeaseKeeperTest, NewLeader_TakesChargeOnceAnEntryOfItsTermIsApplied) {
  Lead(5);
  EXPECT_EQ(lessor_.primary_in(), 0U);
  ApplyFirstEntryOf(4);
  EXPECT_EQ(lessor_.primary_in(), 0U);
  ApplyFirstEntryOf(5);
  EXPECT_EQ(lessor_.primary_in(), 5U);
  cluster_.state.role = raft::Role::kFollower;
  consensus_->Post([this] { keeper_.OnStateChange(cluster_.state); });
  world_.RunFor(std::chrono::milliseconds(1));
  EXPECT_EQ(lessor_.primary_in(), 0U);
}

// The next leader may have renewed the lease.
TEST_F(LeaseKeeperTest, ExpiredLease_IsRevokedOnlyInTheTermOfThisLeader) {
  Lead(5);
  ApplyFirstEntryOf(5);
  world_.RunFor(seconds(15));
  ASSERT_FALSE(cluster_.proposals.empty());
  EXPECT_EQ(cluster_.proposals[0].field, RequestField::kLeaseRevoke);
  std::string revoke;
  AppendInt64Field(revoke, 1, kLease);
  EXPECT_EQ(cluster_.proposals[0].request, revoke);
  EXPECT_EQ(cluster_.proposals[0].only_in, std::optional<raft::Term>(5));
}

TEST_F(LeaseKeeperTest, RenewalWaitsBeyondTheTtl_ItsLeaseAndThoseBehindItLive) {
  ASSERT_TRUE(lessor_.Grant(kLease + 1, 10).ok());
  Lead(5);
  ApplyFirstEntryOf(5);
  world_.RunFor(seconds(8));
  ReadsTake(seconds(6), Error::kOk);
  for (const int64_t lease : {kLease, kLease + 1}) {
    Renew({lease});
    world_.RunFor(seconds(7));
    EXPECT_EQ(renewed_, Numbers{10});
  }
  EXPECT_TRUE(cluster_.proposals.empty());
}

TEST_F(LeaseKeeperTest, RenewalFails_NoLeaseExpiresUntilRenewalsWorkAgain) {
  Lead(5);
  ApplyFirstEntryOf(5);
  ReadsTake(seconds(7), Error::kTimeout);
  for (int i = 0; i < 3; ++i) {
    keeper_.Renew({kLease}, [](Error error, const Numbers&) { EXPECT_EQ(error, Error::kTimeout); });
    world_.RunFor(seconds(30));
  }
  ReadsTake(seconds(0), Error::kOk);
  world_.RunFor(seconds(7));
  Renew({kLease});
  world_.RunFor(seconds(9));
  EXPECT_EQ(renewed_, Numbers{10});
  EXPECT_TRUE(cluster_.proposals.empty());
  world_.RunFor(seconds(2));
  EXPECT_EQ(cluster_.proposals.size(), 1);
}

TEST_F(LeaseKeeperTest, SlowRenewalsOverlapAllTheTime_AnAbandonedLeaseStillExpires) {
  ASSERT_TRUE(lessor_.Grant(kLease + 1, 10).ok());
  Lead(5);
  ApplyFirstEntryOf(5);
  ReadsTake(seconds(2), Error::kOk);
  for (int i = 0; i < 16; ++i) {
    Renew({kLease + 1});
    world_.RunFor(seconds(1));
  }
  std::string revoke;
  AppendInt64Field(revoke, 1, kLease);
  ASSERT_EQ(cluster_.proposals.size(), 1);
  EXPECT_EQ(cluster_.proposals[0].request, revoke);
}

TEST_F(LeaseKeeperTest, Follower_AsksTheLeaderUntilItAnswers) {
  std::optional<Error> error;
  int64_t ttl = 0;
  auto renew = [&] {
    error.reset();
    keeper_.Renew({kLease}, [&](Error e, const std::vector<int64_t>& ttls) {
      error = e;
      ttl = ttls.empty() ? -1 : ttls.front();
    });
  };
  renew();
  world_.RunFor(seconds(1));
  EXPECT_FALSE(error.has_value());
  PeerAnswer renewed;
  AppendInt64Field(renewed.body, 2, kLease);
  AppendInt64Field(renewed.body, 3, 10);
  cluster_.answer = renewed;
  world_.RunFor(seconds(1));
  EXPECT_EQ(error, Error::kOk);
  EXPECT_EQ(ttl, 10);

  cluster_.answer = PeerAnswer{404, ""};
  renew();
  EXPECT_EQ(error, Error::kOk);
  EXPECT_EQ(ttl, 0);

  cluster_.answer = absl::UnavailableError("cut off");
  renew();
  world_.RunFor(seconds(8));
  EXPECT_EQ(error, Error::kTimeout);
}

// The TTL of a renewal that is reported late would promise too much.
TEST_F(LeaseKeeperTest, ManyRenewals_EndBeforeOneThatWaits) {
  ASSERT_TRUE(lessor_.Grant(1, 100).ok());
  ASSERT_TRUE(lessor_.Grant(2, 200).ok());
  Lead(5);
  ApplyFirstEntryOf(5);
  EXPECT_EQ(Renew({1, 404, kLease, 2}), (Numbers{100, 0, 10, 200}));
  world_.RunFor(seconds(15));
  EXPECT_EQ(Renew({1, kLease, 2}), Numbers{100});
  EXPECT_EQ(Renew({kLease, 2}), Numbers{});
  ASSERT_TRUE(lessor_.Revoke(kLease).ok());
  EXPECT_EQ(renewed_, Numbers{0});
  EXPECT_LT(lessor_.TimeToLive(2, /*keys=*/false)->remaining_ttl_s, 190);
}

TEST_F(LeaseKeeperTest, ManyRenewalsOfAFollower_AreOneRequest_OfWhichAnOlderLeaderServesTheFirst) {
  const Numbers ids = {404, kLease, 0, -1, kLease};
  cluster_.answer = PeerAnswer{404, ""};
  EXPECT_EQ(Renew(ids), Numbers{0});
  PeerAnswer first_only;
  AppendInt64Field(first_only.body, 3, 10);
  cluster_.answer = first_only;
  EXPECT_EQ(Renew({kLease, kLease}), Numbers{10});
  ASSERT_EQ(cluster_.questions.size(), 2U);

  Lead(5);
  ApplyFirstEntryOf(5);
  keeper_.ServeRenew(cluster_.questions[0],
                     [this](PeerAnswer answer) { cluster_.answer = std::move(answer); });
  world_.RunFor(base::Nanos(0));
  cluster_.state.role = raft::Role::kFollower;
  EXPECT_EQ(Renew(ids), (Numbers{0, 10, 0, 0, 10}));
  EXPECT_EQ(Renew({404, kLease}), (Numbers{0, 10})) << "more TTLs than IDs";
}

TEST_F(LeaseKeeperTest, LeadershipMovesDuringTheRound_CallsGoToTheNextLeader) {
  Lead(5);
  ApplyFirstEntryOf(5);
  ReadsTake(seconds(1), Error::kOk);
  cluster_.holds_answers = true;
  Renew({kLease});
  Ask(kLease);
  Follow();
  world_.RunFor(seconds(2));
  ASSERT_EQ(cluster_.unanswered.size(), 2U);
  for (size_t i = 0; i < 2; ++i) {
    const Lessor::Info info{.id = kLease, .granted_ttl_s = 10, .remaining_ttl_s = 4};
    const bool renews = cluster_.questions[i].path == "/leases";
    cluster_.unanswered[i](
        PeerAnswer{200, renews ? lease_wire::EncodeTtls(kLease, {10}) : lease_wire::EncodeInfos({info})});
  }
  EXPECT_EQ(renewed_, Numbers{10});
  EXPECT_EQ(told_[kLease], 4);
}

TEST_F(LeaseKeeperTest, TimeToLive_LeaderWithoutQuorum_IsNotTold) {
  Lead(5);
  ApplyFirstEntryOf(5);
  Ask(kLease);
  EXPECT_EQ(std::exchange(told_, {})[kLease], 10);
  ReadsTake(seconds(7), Error::kTimeout);
  Ask(kLease);
  world_.RunFor(seconds(8));
  // A leader of etcd would respond.
  Follow();
  cluster_.state.leader_is_kvd = false;
  cluster_.answer = PeerAnswer{404, ""};
  Ask(kLease);
  world_.RunFor(seconds(8));
  EXPECT_TRUE(told_.empty());
  EXPECT_EQ(errors_, std::vector<Error>(2, Error::kTimeout));
}

TEST_F(LeaseKeeperTest, ManyQuestionsOfAFollower_TakeTwoRoundTrips) {
  constexpr int64_t kFirst = 1000, kCount = 600;
  for (int64_t id = kFirst; id < kFirst + kCount; id += 2) {
    ASSERT_TRUE(lessor_.Grant(id, id).ok());
    lessor_.Attach(id, std::to_string(id));
  }
  Lead(5);
  ApplyFirstEntryOf(5);
  // The keeper plays both members.
  cluster_.holds_answers = true;
  cluster_.state.role = raft::Role::kFollower;
  for (int64_t id = kFirst; id < kFirst + kCount; ++id) Ask(id, /*keys=*/id % 3 == 0);
  for (int round_trip = 0; round_trip < 2; ++round_trip) {
    const std::vector<PeerRequest> requests = std::exchange(cluster_.questions, {});
    std::vector<PeerNetwork::Done> waiting = std::exchange(cluster_.unanswered, {});
    EXPECT_LE(requests.size(), 8U);
    for (size_t i = 0; i < requests.size(); ++i) {
      cluster_.state.role = raft::Role::kLeader;
      keeper_.ServeTimeToLive(requests[i], [&](PeerAnswer answer) { cluster_.answer = std::move(answer); });
      cluster_.state.role = raft::Role::kFollower;
      waiting[i](cluster_.answer);
    }
  }
  ASSERT_EQ(std::ssize(told_), kCount);
  for (const auto& [id, ttl] : told_) EXPECT_EQ(ttl, id % 2 == 0 ? id : -1);
}

TEST_F(LeaseKeeperTest, LeaderOfEtcd_GetsARequestForEachLeaseOnOneConnection) {
  cluster_.state.leader_is_kvd = false;
  cluster_.answer =
      PeerAnswer{200,
                 lease_wire::EncodeTtls(1, {101}),
                 {{404, "no such lease"}, {200, lease_wire::EncodeTtls(3, {103})}, {408, ""}, {404, ""}}};
  EXPECT_EQ(Renew({1, 2, 3, 4, 5}), (Numbers{101, 0, 103}));
  ASSERT_EQ(cluster_.questions.size(), 1U);
  EXPECT_EQ(lease_wire::DecodeRenewals(cluster_.questions[0].body), Numbers{1});
  ASSERT_EQ(cluster_.questions[0].further_bodies.size(), 4U);
  EXPECT_EQ(lease_wire::DecodeRenewals(cluster_.questions[0].further_bodies[3]), Numbers{5});
}

// Lease N has the TTL 100 + N. Each of 300 streams at a follower renews two of them, and asks until it has both.
class ManyStreams : public LeaseKeeperTest {
 protected:
  static constexpr int64_t kStreams = 300;

  ManyStreams() {
    cluster_.holds_answers = true;
    for (int64_t stream = 0; stream < kStreams; ++stream) RenewAll({2 * stream + 1, 2 * stream + 2});
  }
  void RenewAll(Numbers ids) {
    keeper_.Renew(ids, [this, ids](Error error, const Numbers& ttls) mutable {
      if (error != Error::kOk) return errors_.push_back(error);
      ASSERT_LE(ttls.size(), ids.size());
      for (size_t i = 0; i < ttls.size(); ++i) EXPECT_EQ(ttls[i], 100 + ids[i]);
      renewed_.insert(renewed_.end(), ttls.begin(), ttls.end());
      ids.erase(ids.begin(), ids.begin() + std::ssize(ttls));
      if (!ids.empty()) RenewAll(ids);
    });
  }
  // Returns the number of round trips, if the leader renews `most` leases of each request.
  int Serve(size_t most) {
    int round_trips = 0;
    for (; !cluster_.unanswered.empty() && round_trips < 1000; ++round_trips) {
      EXPECT_LE(cluster_.unanswered.size(), 24U);
      const std::vector<PeerRequest> questions = std::exchange(cluster_.questions, {});
      std::vector<PeerNetwork::Done> waiting = std::exchange(cluster_.unanswered, {});
      for (size_t i = 0; i < waiting.size(); ++i) {
        PeerAnswer answer;
        FieldReader ids(questions[i].body);
        for (size_t served = 0; served < most && ids.Next(); ++served)
          AppendInt64Field(answer.body, served == 0 ? 3 : ids.field(),
                           100 + static_cast<int64_t>(ids.varint()));
        waiting[i](answer);
      }
    }
    return round_trips;
  }
};

TEST_F(ManyStreams, WaitingRenewals_ShareARequest) {
  EXPECT_EQ(Serve(1024), 2);
  EXPECT_EQ(renewed_.size(), 2 * kStreams);
}

TEST_F(ManyStreams, OlderLeader_GetsAllRequestsAtOnce) {
  EXPECT_LE(Serve(1), 2 * (2 * kStreams / 24));
  EXPECT_EQ(renewed_.size(), 2 * kStreams);
}

TEST_F(ManyStreams, NoLeader_EachRenewalFailsAtItsOwnTimeout) {
  cluster_.holds_answers = false;
  for (PeerNetwork::Done& done : std::exchange(cluster_.unanswered, {})) done(cluster_.answer);
  world_.RunFor(seconds(3));
  RenewAll({1});
  world_.RunFor(std::chrono::milliseconds(4100));
  EXPECT_EQ(errors_, std::vector<Error>(kStreams, Error::kTimeout));
  cluster_.questions.clear();
  cluster_.holds_answers = true;
  world_.RunFor(seconds(1));
  Serve(1);
  EXPECT_EQ(renewed_, Numbers{101});
}

// It takes long to copy, sort and encode many keys. Client threads and the peer thread have other work.
TEST_F(LeaseKeeperTest, ManyKeys_AreListedOnTheExecutorForLists) {
  enum class Where { kNotYet, kHere, kOnLists } where = Where::kNotYet;
  std::vector<std::string> keys;
  std::vector<size_t> asked;
  bool may_list = true;
  auto list = [&](size_t expected_keys) {
    where = Where::kNotYet;
    keys.clear();
    keeper_.TimeToLive(
        kLease, /*keys=*/true,
        [&](Error error, const Lessor::Info& info) {
          EXPECT_EQ(error, Error::kOk);
          where = lists_->IsCurrent() ? Where::kOnLists : Where::kHere;
          keys = info.keys;
        },
        [&](size_t bytes) {
          asked.push_back(bytes);
          return may_list;
        });
    const bool at_once = where != Where::kNotYet;
    world_.RunFor(std::chrono::milliseconds(1));
    EXPECT_EQ(keys.size(), expected_keys);
    return at_once;
  };
  PeerRequest question;
  std::string query;
  AppendInt64Field(query, 1, kLease);
  AppendBoolField(query, 2, true);
  AppendBytesField(question.body, 1, query);
  std::optional<PeerAnswer> answer;
  auto serve = [&] {
    answer.reset();
    keeper_.ServeTimeToLive(question, [&](PeerAnswer a) { answer = std::move(a); });
    const bool at_once = answer.has_value();
    world_.RunFor(std::chrono::milliseconds(1));
    return at_once;
  };

  Lead(5);
  ApplyFirstEntryOf(5);
  lessor_.Attach(kLease, "a");
  EXPECT_TRUE(list(1)) << "a short list would wait for long ones";
  EXPECT_TRUE(serve());
  EXPECT_TRUE(asked.empty());

  constexpr size_t kKeys = 5000;
  for (size_t i = 1; i < kKeys; ++i) lessor_.Attach(kLease, "a key of some length " + std::to_string(i));
  EXPECT_FALSE(list(kKeys));
  EXPECT_EQ(where, Where::kOnLists);
  ASSERT_EQ(asked.size(), 1);
  EXPECT_GT(asked[0], kKeys * sizeof(std::string));
  EXPECT_FALSE(serve());
  ASSERT_TRUE(answer.has_value());

  may_list = false;
  list(0);
  EXPECT_EQ(where, Where::kNotYet) << "there is no memory for the list";

  // A follower asks the leader, and has to decode the answer.
  cluster_.state.role = raft::Role::kFollower;
  cluster_.answer = *answer;
  list(0);
  EXPECT_TRUE(cluster_.questions.empty()) << "the answer would take the memory";
  may_list = true;
  EXPECT_FALSE(list(kKeys));
  EXPECT_EQ(where, Where::kOnLists);
}

}  // namespace
}  // namespace kvd::server
