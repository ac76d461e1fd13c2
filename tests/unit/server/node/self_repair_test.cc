// RepairClient, RepairPermits and DatabaseRepair together, in a simulated cluster.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <chrono>
#include <memory>
#include <optional>
#include <string>
#include <tuple>
#include <utility>
#include <vector>

#include "server/disk/database_repair.h"
#include "server/disk/repair_record.h"
#include "server/node/peer_paths.h"
#include "server/node/repair_client.h"
#include "server/node/repair_request.h"
#include "sim_cluster.h"
#include "storage/store.h"

namespace kvd::server {
namespace {

using sim::SimCluster;
using std::chrono::seconds;
using ::testing::HasSubstr;

// What runs instead of the node of a member that repairs itself.
class RepairProcess {
 public:
  RepairProcess(SimCluster& cluster, size_t self, int64_t failed_attempts = 0)
      : cluster_(cluster),
        self_(self),
        control_(cluster.scheduler().NewExecutor("repair")),
        bulk_(cluster.scheduler().NewExecutor("repair bulk")),
        disk_(DatabaseRepair::Open(cluster.DiskOf(self), cluster.fs(self), *control_).value()) {
    RepairClient::Options options;
    options.failed_attempts = failed_attempts;
    for (size_t i = 0; i < cluster.size(); ++i) {
      if (i != self) options.others.emplace_back().peer_urls = {std::to_string(i)};
    }
    options.ask = [this](const std::vector<std::string>& urls, const PeerRequest& request,
                         PeerNetwork::Done done) { Ask(urls[0], request, std::move(done)); };
    options.on_end = [this](const absl::Status& status) { result_ = status; };
    client_ = std::make_unique<RepairClient>(options, *disk_, *control_, *bulk_);
    cluster.SetSnapshotTaker(self, [this](raft::Message message, const std::string& bytes, auto done) {
      auto file = disk_->files().NewFile();
      if (!base::WriteFileAtomically(cluster_.fs(self_), file->path(), bytes).ok()) return;
      client_->Receive(std::move(message), std::move(file), std::move(done));
    });
    client_->Start();
  }
  ~RepairProcess() { cluster_.SetSnapshotTaker(self_, nullptr); }
  RepairProcess(const RepairProcess&) = delete;
  RepairProcess& operator=(const RepairProcess&) = delete;

  const std::optional<absl::Status>& result() const { return result_; }
  absl::Status Await() {
    cluster_.RunUntil([this] { return result_.has_value(); }, seconds(60));
    return result_.value_or(absl::DeadlineExceededError("the repair has not ended"));
  }

 private:
  // Members also learn the real URLs of the others, at which nobody responds here.
  void Ask(const std::string& slot, const PeerRequest& request, PeerNetwork::Done done) {
    if (slot.size() != 1 || !cluster_.alive(std::stoul(slot))) return done(absl::UnavailableError("down"));
    cluster_.node(std::stoul(slot))
        .OnRequest(request,
                   [alive = std::weak_ptr(alive_), reply = std::move(done)](PeerAnswer answer) mutable {
                     if (!alive.expired()) reply(std::move(answer));
                   });
  }

  SimCluster& cluster_;
  const size_t self_;
  const std::shared_ptr<bool> alive_ = std::make_shared<bool>();
  std::unique_ptr<base::Executor> control_, bulk_;
  std::unique_ptr<DatabaseRepair> disk_;
  std::unique_ptr<RepairClient> client_;
  std::optional<absl::Status> result_;
};

class SelfRepairTest : public ::testing::Test {
 protected:
  void Found(size_t members) {
    cluster_ = std::make_unique<SimCluster>(
        SimCluster::Options{.members = members, .seed = 29, .wal_segment_bytes = 1 << 16});
    ASSERT_TRUE(cluster_->WaitForLeader());
    cluster_->RunFor(seconds(2));
    Put();
  }
  SimCluster& cluster() { return *cluster_; }
  size_t Leader() {
    EXPECT_TRUE(cluster_->WaitForLeader());
    return cluster_->Leader().value_or(0);
  }
  size_t Follower(size_t n = 1) { return (Leader() + n) % cluster_->size(); }
  void Put() {
    const auto put = cluster_->Put(Leader(), "key" + std::to_string(++puts_ % 5), "value");
    ASSERT_TRUE(cluster_->RunUntil([&] { return put->finished; }));
    ASSERT_EQ(put->outcome.error, Error::kOk);
  }
  void Damage(size_t i) {
    cluster_->Kill(i);
    ASSERT_TRUE(RequestRepair(cluster_->fs(i), cluster_->DiskOf(i), RepairCause::kDamaged, seconds(1)).ok());
  }
  RepairRecord RecordOf(size_t i) { return ReadRepairRecord(cluster_->fs(i), cluster_->DiskOf(i)); }
  std::string ActiveOf(size_t i) { return ActiveDatabaseNumber(cluster_->fs(i), cluster_->DiskOf(i)); }
  void Rejoin(size_t i) {
    ASSERT_EQ(cluster_->TryRestart(i), absl::OkStatus());
    ASSERT_TRUE(cluster_->RunUntil([&] {
      return cluster_->node(i).own_membership().ready() && cluster_->Converged();
    })) << cluster_->Describe();
  }
  // (term, vote, last index) of a member that is down.
  std::tuple<uint64_t, uint64_t, uint64_t> PromisesOf(size_t i) {
    const std::string dir = cluster_->DiskOf(i).wal_dir;
    const wal::SnapshotMarker from = wal::Wal::ReadSnapshotMarkers(cluster_->fs(i), dir).value().back();
    const wal::Contents log = wal::Wal::Read(cluster_->fs(i), dir, from).value();
    return {log.hard_state.term, log.hard_state.vote, from.index + log.entries.size()};
  }
  RepairRequest RequestOf(size_t i) {
    return {.member_id = cluster_->id(i),
            .cluster_id = cluster_->node(Leader()).cluster_id(),
            .history = cluster_->node(Leader()).history().id(),
            .last_index = 1'000'000};
  }
  PeerAnswer AskLeader(const std::string& body) {
    std::optional<PeerAnswer> answer;
    cluster_->node(Leader()).OnRequest({"POST", std::string(peer_path::kRepair), body},
                                       [&answer](PeerAnswer given) { answer = std::move(given); });
    EXPECT_TRUE(cluster_->RunUntil([&] { return answer.has_value(); }));
    return answer.value_or(PeerAnswer{0, ""});
  }
  int StatusOf(const RepairRequest& request) { return AskLeader(EncodeRepairRequest(request)).status; }
  // Cuts the power at the n-th change on the disk. False if the repair needs fewer.
  bool RepairUntilPowerFails(size_t i, int n) {
    using Op = base::MemFileSystem::Op;
    {
      RepairProcess process(*cluster_, i);
      dynamic_cast<base::MemFileSystem&>(cluster_->fs(i)).SetFaultHook([&n](Op op, const std::string&) {
        if (op != Op::kRead && op != Op::kList && op != Op::kOpen) --n;
        return n > 0 ? absl::OkStatus() : absl::InternalError("no power");
      });
      EXPECT_TRUE(cluster_->RunUntil([&] { return n <= 0 || process.result().has_value(); }, seconds(60)));
    }
    cluster_->Crash(i);
    return n <= 0;
  }
  void CrashAtEachStep(bool cluster_writes) {
    Found(3);
    const size_t victim = Follower();
    bool crashed = true;
    int n = 0;
    while (crashed && !HasFailure()) {
      SCOPED_TRACE(++n);
      ASSERT_LT(n, 200);
      Damage(victim);
      const auto [term, vote, last_index] = PromisesOf(victim);
      const std::string old = ActiveOf(victim);
      if (cluster_writes) Put();
      crashed = RepairUntilPowerFails(victim, n);
      ASSERT_TRUE(FinishRepair(cluster_->fs(victim), cluster_->DiskOf(victim), seconds(2)).ok());
      if (RecordOf(victim).cause != RepairCause::kNone) {
        ASSERT_EQ(RepairProcess(*cluster_, victim).Await(), absl::OkStatus());
      }
      EXPECT_NE(ActiveOf(victim), old);
      EXPECT_EQ(RecordOf(victim).repairs, n);
      EXPECT_TRUE(cluster_->fs(victim).Exists(cluster_->DiskOf(victim).backend_dir + "/damaged").value());
      EXPECT_THAT(PromisesOf(victim), ::testing::FieldsAre(term, vote, ::testing::Ge(last_index)));
      Rejoin(victim);
    }
    EXPECT_GT(n, 15);
  }

 private:
  std::unique_ptr<SimCluster> cluster_;
  int puts_ = 0;
};

TEST_F(SelfRepairTest, PowerFailsAtEachStep_SnapshotBeyondTheLog_RepairsOnce) {
  CrashAtEachStep(/*cluster_writes=*/true);
}

TEST_F(SelfRepairTest, PowerFailsAtEachStep_SnapshotWithinTheLog_RepairsOnce) {
  CrashAtEachStep(/*cluster_writes=*/false);
}

TEST_F(SelfRepairTest, SnapshotBeforeTheEndOfTheLog_LaterEntriesStay) {
  Found(3);
  const size_t victim = Follower();
  cluster().RunFor(seconds(1));
  std::shared_ptr<SnapshotImage> image;
  cluster().node(Leader()).snapshot_images().Get(0, SnapshotImages::For::kMember, nullptr,
                                                 [&image](auto made) { image = made.value(); });
  ASSERT_TRUE(cluster().RunUntil([&] { return image != nullptr; }));
  const raft::SnapshotMeta meta = image->meta();
  const std::string bytes = SnapshotImage::Reader(image).Read(image->size_bytes()).value();
  image.reset();
  Put();
  cluster().RunFor(std::chrono::milliseconds(200));  // after a longer pause the member saves its commit index
  Damage(victim);
  const auto promises = PromisesOf(victim);
  ASSERT_GT(std::get<2>(promises), meta.index);
  {
    const auto executor = cluster().scheduler().NewExecutor("repair");
    const auto disk = DatabaseRepair::Open(cluster().DiskOf(victim), cluster().fs(victim), *executor).value();
    ASSERT_TRUE(disk->Prepare().ok());
    const auto file = disk->files().NewFile();
    ASSERT_TRUE(base::WriteFileAtomically(cluster().fs(victim), file->path(), bytes).ok());
    const auto accept = [](const storage::Store&) { return absl::OkStatus(); };
    EXPECT_TRUE(absl::IsFailedPrecondition(disk->Build(file->path(), {1, 1, {}}, accept)));
    ASSERT_EQ(disk->Build(file->path(), meta, accept), absl::OkStatus());
    ASSERT_EQ(disk->Install(meta), absl::OkStatus());
  }
  EXPECT_EQ(PromisesOf(victim), promises);
  Rejoin(victim);
}

TEST_F(SelfRepairTest, LeaderStopsDuringTheTransfer_TheNextOneHelps) {
  Found(5);
  const size_t victim = Follower();
  cluster().SetSnapshotTime(seconds(5));
  Damage(victim);
  {
    RepairProcess process(cluster(), victim);
    cluster().RunFor(seconds(3));
    ASSERT_FALSE(process.result().has_value());
    cluster().Kill(Leader());
    EXPECT_EQ(process.Await(), absl::OkStatus());
  }
  Rejoin(victim);
}

TEST_F(SelfRepairTest, NoMajority_NothingChanges_UntilThereIsOne) {
  Found(3);
  const size_t victim = Follower(1);
  const size_t other = Follower(2);
  const std::string old = ActiveOf(victim);
  Damage(victim);
  cluster().Kill(other);
  RepairProcess process(cluster(), victim);
  cluster().RunFor(seconds(30));
  EXPECT_FALSE(process.result().has_value());
  EXPECT_EQ(ActiveOf(victim), old);
  cluster().Restart(other);
  EXPECT_EQ(process.Await(), absl::OkStatus());
}

TEST_F(SelfRepairTest, OthersHaveDifferentData_NoPermission) {
  Found(3);
  const size_t damaged = Follower();
  storage::Store& store = cluster().node(Follower(2)).store();
  Damage(damaged);
  cluster().RunFor(seconds(5));
  ASSERT_EQ(StatusOf(RequestOf(damaged)), repair_status::kGranted);
  storage::ApplyBatch batch = store.BeginApply();
  batch.Put({.key = "stray", .value = "x"});
  batch.Commit(store.applied());
  cluster().RunFor(seconds(15));
  EXPECT_THAT(AskLeader(EncodeRepairRequest(RequestOf(damaged))).body, HasSubstr("different data"));
}

TEST_F(SelfRepairTest, TwoOfFive_OneAfterTheOther) {
  Found(5);
  const size_t first = Follower(1);
  const size_t second = Follower(2);
  Damage(first);
  Damage(second);
  cluster().RunFor(seconds(3));
  EXPECT_EQ(StatusOf(RequestOf(first)), repair_status::kGranted);
  EXPECT_EQ(StatusOf(RequestOf(second)), repair_status::kOtherRepairs);
  cluster().RunFor(seconds(11));
  EXPECT_EQ(StatusOf(RequestOf(second)), repair_status::kGranted);
  EXPECT_EQ(StatusOf(RequestOf(first)), repair_status::kOtherRepairs);
}

TEST_F(SelfRepairTest, WrongRequests_AreRefused) {
  Found(3);
  const size_t victim = Follower();
  const RepairRequest good = RequestOf(victim);
  EXPECT_EQ(StatusOf(good), repair_status::kNotNow) << "the member still runs";
  cluster().Kill(victim);
  cluster().RunFor(seconds(3));
  RepairRequest request = good;
  request.last_index = 1;
  EXPECT_THAT(AskLeader(EncodeRepairRequest(request)).body, HasSubstr("it had acknowledged"));
  request = good;
  request.member_id ^= 1;
  EXPECT_EQ(StatusOf(request), repair_status::kNever);
  for (uint64_t RepairRequest::*field : {&RepairRequest::cluster_id, &RepairRequest::history}) {
    request = good;
    request.*field ^= 1;
    EXPECT_THAT(AskLeader(EncodeRepairRequest(request)).body, HasSubstr("another cluster or history"));
  }
  for (const char* body : {"", "[]", "null", "{}", R"({"member":"1"})"})
    EXPECT_EQ(AskLeader(body).status, 400) << body;
  EXPECT_EQ(StatusOf(good), repair_status::kGranted);
}

TEST_F(SelfRepairTest, RecordWithNonsense_NamesNoPath) {
  Found(1);
  const std::string path = cluster().DiskOf(0).member_dir + "/repair";
  ASSERT_TRUE(
      base::WriteFileAtomically(cluster().fs(0), path, "database ../wal\nrepairs -1\n\nattempts 2\ncause")
          .ok());
  EXPECT_THAT(RecordOf(0), ::testing::FieldsAre(RepairCause::kNone, "", 2, 0, 0, 0, 0));
}

TEST_F(SelfRepairTest, ManyFailedAttempts_PauseIsAMinute) {
  Found(3);
  const size_t member = Follower();
  Damage(member);
  const RepairProcess repair(cluster(), member, /*failed_attempts=*/100);
  cluster().RunFor(seconds(55));
  EXPECT_FALSE(repair.result().has_value());
  cluster().RunFor(seconds(10));
  EXPECT_THAT(repair.result(), ::testing::Optional(absl::OkStatus()));
}

}  // namespace
}  // namespace kvd::server
