// The disk of a member whose process ends at a chosen disk operation. For tests that end it at each of them.
#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <string>
#include <utility>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "base/random.h"
#include "server/disk/member_disk.h"
#include "storage/engine/engine.h"
#include "support/mem_file_system.h"
#include "support/model_engine.h"
#include "support/sim_executor.h"

namespace kvd::server {

// How a process ends. Without a power loss its file system keeps everything written, synced or not.
struct Failure {
  bool power_loss = true;
  base::MemFileSystem::CrashOptions keeps = {};
};

// The disk of one member. Its process ends at a chosen operation, from which on all operations fail.
class Machine {
 public:
  explicit Machine(uint64_t seed)
      : random_(seed), scheduler_(seed), executor_(scheduler_.NewExecutor("all")) {}

  // `name`: of the member; for a directory without a log.
  MemberDisk Disk(const std::string& name = "") {
    DiskOptions options;
    options.name = name;
    options.member_dir = "/data/member";
    options.wal_dir = "/data/member/wal";
    options.snap_dir = "/data/member/snap";
    options.backend_dir = "/data/member/rocksdb";
    options.wal_segment_bytes = 16384;
    options.open_engine = [this](const std::string& path,
                                 bool create) -> absl::StatusOr<std::unique_ptr<storage::Engine>> {
      if (failed_) return absl::DataLossError("the process has ended");
      std::shared_ptr<storage::ModelDisk>& engine = engines_[path];
      if (engine == nullptr || create) engine = storage::NewModelDisk();
      return storage::OpenModelEngine(engine);
    };
    return MemberDisk(std::move(options), *fs_, *executor_);
  }
  base::MemFileSystem& fs() { return *fs_; }
  base::Executor& executor() { return *executor_; }

  // `n` counts from 1; 0: never.
  void FailAt(uint64_t n, const Failure& how) {
    operations_ = 0;
    fs_->SetFaultHook([this, n, how](base::MemFileSystem::Op op, const std::string&) -> absl::Status {
      using Op = base::MemFileSystem::Op;
      if (failed_) return absl::DataLossError("the process has ended");
      if (op == Op::kRead || op == Op::kList || op == Op::kOpen) return absl::OkStatus();
      if (++operations_ != n) return absl::OkStatus();
      failed_ = true;
      if (how.power_loss) after_ = fs_->CrashClone(random_, how.keeps);
      return absl::DataLossError("the process ends");
    });
  }
  bool failed() const { return failed_; }
  // False if the process never failed.
  bool Recover() {
    fs_->SetFaultHook(nullptr);
    if (after_ != nullptr) fs_ = std::move(after_);
    return std::exchange(failed_, false);
  }

 private:
  base::Random random_;
  base::SimScheduler scheduler_;
  std::unique_ptr<base::Executor> executor_;
  std::map<std::string, std::shared_ptr<storage::ModelDisk>> engines_;
  std::unique_ptr<base::MemFileSystem> fs_ = std::make_unique<base::MemFileSystem>();
  std::unique_ptr<base::MemFileSystem> after_;
  uint64_t operations_ = 0;
  bool failed_ = false;
};

}  // namespace kvd::server
