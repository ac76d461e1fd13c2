#include "server/node/repair_client.h"

#include <algorithm>
#include <chrono>
#include <utility>

#include "absl/strings/str_join.h"
#include "base/log.h"
#include "base/strings.h"
#include "server/node/peer_paths.h"
#include "server/node/repair_request.h"
#include "server/node/snapshot_checks.h"

namespace kvd::server {
namespace {

constexpr base::Nanos kRepairPoll = std::chrono::milliseconds(250);
constexpr base::Nanos kRepairAskLimit = std::chrono::seconds(3);
constexpr base::Nanos kRepairLogInterval = std::chrono::seconds(10);
// An election, or the leader's notice that this member has stopped, takes less. Such waits are not logged.
constexpr base::Nanos kUsualWait = std::chrono::seconds(3);
constexpr size_t kMaxRefusalBytes = 200;
// Bounds the members that responses can add.
constexpr size_t kMaxMembersToAsk = 64;

// Each attempt makes the leader read and send its whole database. The pause also precedes the first request of a new
// process, so it must be well below what a startup probe allows.
base::Nanos PauseAfterFailures(int64_t failures) {
  constexpr int64_t kMostDoublings = 6;
  constexpr int64_t kLongestSeconds = 60;
  if (failures == 0) return base::Nanos(0);
  return std::chrono::seconds(
      std::min(int64_t{1} << std::min(failures - 1, kMostDoublings), kLongestSeconds));
}

std::string ReasonOfRefusal(const absl::StatusOr<PeerAnswer>& answer) {
  if (!answer.ok()) return std::string(answer.status().message());
  if (answer->status == repair_status::kNotLeader) return "it does not lead";
  if (answer->status == repair_status::kUnknownPath) return "it is etcd, or a kvd without self-repair";
  return answer->body.substr(0, kMaxRefusalBytes);
}

}  // namespace

RepairClient::RepairClient(Options options, DatabaseRepair& disk, base::Executor& control,
                           base::Executor& bulk)
    : options_(std::move(options)),
      disk_(disk),
      control_(control),
      bulk_(bulk),
      control_role_(control),
      others_(options_.others),
      failures_(options_.failed_attempts),
      bulk_role_(bulk) {}

void RepairClient::Start() {
  StartRoundAfter(PauseAfterFailures(options_.failed_attempts));
}

void RepairClient::StartRoundAfter(base::Nanos pause) {
  control_.PostAfter(pause, [this] {
    control_role_.AssertHeld();
    refusals_.clear();
    unable_ = 0;
    Ask(0);
  });
}

void RepairClient::Ask(size_t at) {
  if (at == others_.size()) return OnAllRefused();
  const DatabaseRepair::Log& log = disk_.log();
  const HistoryState history = log.version.history.value_or(HistoryState());
  const RepairRequest request{.member_id = log.version.member_id,
                              .cluster_id = log.version.cluster_id,
                              .history = history.id,
                              .origin = history.origin,
                              .last_index = log.last_index,
                              .wants_snapshot = step_ == Step::kSnapshot};
  if (request.wants_snapshot) expects_snapshot_ = true;
  options_.ask(others_[at].peer_urls,
               {"POST", std::string(peer_path::kRepair), EncodeRepairRequest(request), kRepairAskLimit},
               [this, at, asked = step_](const absl::StatusOr<PeerAnswer>& answer) {
                 control_.Post([this, at, asked, answer] { OnAnswer(at, asked, answer); });
               });
}

void RepairClient::OnAnswer(size_t at, Step asked, const absl::StatusOr<PeerAnswer>& answer) {
  control_role_.AssertHeld();
  const int status = answer.ok() ? answer->status : 0;
  if (status == repair_status::kGranted || status == repair_status::kSending) {
    std::swap(others_[0], others_[at]);
    refused_since_.reset();
    return OnGranted(asked, status == repair_status::kSending);
  }
  if (status == repair_status::kNever) {
    return options_.on_end(absl::FailedPreconditionError(ReasonOfRefusal(answer)));
  }
  base::StrAppend(&refusals_, refusals_.empty() ? "" : "; ", absl::StrJoin(others_[at].peer_urls, ","), ": ",
                  ReasonOfRefusal(answer));
  if (status == repair_status::kUnknownPath) ++unable_;
  if (status == repair_status::kNotLeader) LearnMembers(answer->body);
  // A healthy majority exists, so the wait has an end.
  if (status == repair_status::kOtherRepairs) refused_since_.reset();
  Ask(at + 1);
}

// The leader may have joined, or changed its address, while this member was down.
void RepairClient::LearnMembers(const std::string& json) {
  for (const Member& member : MembersFromJson(json).value_or(std::vector<Member>())) {
    const bool known = std::any_of(others_.begin(), others_.end(), [&member](const Member& other) {
      return other.peer_urls == member.peer_urls;
    });
    if (!known && member.id != disk_.log().version.member_id && others_.size() < kMaxMembersToAsk) {
      others_.push_back(member);
    }
  }
}

void RepairClient::OnAllRefused() {
  if (unable_ == others_.size()) return options_.on_end(absl::UnimplementedError(refusals_));
  const base::Nanos now = control_.clock().Monotonic();
  const base::Nanos since = refused_since_.value_or(now);
  refused_since_ = since;
  if (options_.patience.has_value() && now - since >= *options_.patience) {
    return options_.on_end(absl::UnavailableError(refusals_));
  }
  if (next_log_ == base::Nanos(0)) next_log_ = now + kUsualWait;
  if (now >= next_log_) {
    next_log_ = now + kRepairLogInterval;
    KVD_LOG(kWarn, "self-repair waits for the permission of a leader with a healthy majority",
            {"responses", refusals_}, {"advice", options_.advice});
  }
  StartRoundAfter(kRepairPoll);
}

void RepairClient::OnGranted(Step asked, bool sending) {
  // The snapshot has arrived during the request. The installation needs a permission from after that.
  if (asked != step_) return StartRoundAfter(base::Nanos(0));
  switch (step_) {
    case Step::kPermission:
      step_ = Step::kSnapshot;
      return bulk_.Post([this] {
        const absl::Status prepared = disk_.Prepare();
        if (prepared.ok()) return StartRoundAfter(base::Nanos(0));
        control_.Post([this, prepared] { options_.on_end(prepared); });
      });
    case Step::kSnapshot:
      step_ = Step::kTransfer;
      return StartRoundAfter(kRepairPoll);
    case Step::kTransfer: {
      if (sending) return StartRoundAfter(kRepairPoll);
      step_ = Step::kSnapshot;
      const base::Nanos pause = PauseAfterFailures(++failures_);
      KVD_LOG(kWarn, "self-repair got no usable snapshot, and asks again after a pause",
              {"pause-seconds", std::chrono::duration<double>(pause).count()}, {"advice", options_.advice});
      return StartRoundAfter(pause);
    }
    case Step::kInstall:
      return bulk_.Post([this, meta = built_] {
        control_.Post([this, installed = disk_.Install(meta)] { options_.on_end(installed); });
      });
  }
}

absl::Status RepairClient::Build(const raft::Message& message, const std::string& path) {
  bulk_role_.AssertHeld();
  if (has_built_ || !expects_snapshot_) return absl::FailedPreconditionError("no snapshot is expected");
  if (message.snapshot == nullptr) return absl::InvalidArgumentError("a snapshot message without a snapshot");
  absl::Status status = CheckSnapshotFile(disk_.file_system(), message, path);
  if (!status.ok()) return status;
  status = disk_.Build(path, message.snapshot->meta, [this](const storage::Store& store) {
    return CheckTables(store, options_.max_learners);
  });
  if (!status.ok()) return status;
  has_built_ = true;
  expects_snapshot_ = false;
  control_.Post([this, meta = message.snapshot->meta] {
    control_role_.AssertHeld();
    built_ = meta;
    step_ = Step::kInstall;
  });
  return absl::OkStatus();
}

void RepairClient::Receive(raft::Message message, std::shared_ptr<const SnapshotFiles::Temporary> file,
                           absl::AnyInvocable<void(absl::Status)> done) {
  bulk_.Post(
      [this, snapshot = std::move(message), image = std::move(file), reply = std::move(done)]() mutable {
        const absl::Status built = Build(snapshot, image->path());
        image.reset();
        reply(built);
      });
}

}  // namespace kvd::server
