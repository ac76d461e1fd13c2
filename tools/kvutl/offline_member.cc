#include "offline_member.h"

#include <utility>

#include "absl/time/clock.h"
#include "base/file_system.h"
#include "base/log.h"
#include "base/steady_time.h"
#include "base/strings.h"
#include "command.h"
#include "server/membership/member_files.h"
#include "server/membership/version.h"
#include "server/recovery/quiet_log.h"

namespace kvd::utl {
namespace {

constexpr absl::Duration kRetry = absl::Milliseconds(100);

// Runs nothing: a store would remove compacted revisions with it, and a log prepare new segments.
class IdleExecutor final : public base::Executor {
 public:
  void Post(base::Task) override {}
  TimerId PostAfter(base::Nanos, base::Task) override { return 1; }
  bool Cancel(TimerId) override { return true; }
  base::Clock& clock() override { return base::SystemClock(); }
  bool IsCurrent() const override { return false; }
};

}  // namespace

std::string EtcdDatabaseIn(const std::string& data_dir) {
  return server::EtcdDatabasePath(data_dir);
}

absl::StatusOr<Owner> OwnerOf(const std::string& data_dir) {
  base::FileSystem& fs = base::PosixFileSystem();
  const absl::StatusOr<bool> kvds = fs.Exists(base::JoinPath(data_dir, "member/rocksdb/ACTIVE"));
  if (!kvds.ok()) return kvds.status();
  if (*kvds) return Owner::kKvd;
  const absl::StatusOr<bool> etcds = fs.Exists(EtcdDatabaseIn(data_dir));
  if (!etcds.ok()) return etcds.status();
  return *etcds ? Owner::kEtcd : Owner::kNobody;
}

OfflineMember::OfflineMember(server::DiskOptions options, std::unique_ptr<base::Executor> background)
    : options_(std::move(options)),
      background_(std::move(background)),
      disk_(options_, *files_, *background_) {}

absl::StatusOr<std::unique_ptr<OfflineMember>> OfflineMember::Open(const std::string& data_dir,
                                                                   const std::string& wal_dir,
                                                                   absl::Duration timeout, Needs needs) {
  server::DiskOptions options = DiskOptionsFor(data_dir, wal_dir);
  options.may_drop_v2_data = !needs.log;
  std::unique_ptr<base::Executor> background = std::make_unique<IdleExecutor>();
  if (needs.sweeps) background = std::make_unique<base::ThreadExecutor>("background");
  std::unique_ptr<OfflineMember> member(new OfflineMember(std::move(options), std::move(background)));
  const server::QuietLog quiet(base::LogLevel::kFatal);
  const absl::Time end =
      timeout == absl::ZeroDuration() ? absl::InfiniteFuture() : base::SteadyNow() + timeout;
  while (true) {
    absl::StatusOr<server::MemberDisk::Contents> contents = member->disk_.Read(/*salvage=*/!needs.startable);
    if (contents.ok()) {
      if (needs.log && contents->log == nullptr) {
        return absl::NotFoundError(base::StrCat("there is no log of a member in ", member->options_.wal_dir,
                                                "; if the member has --wal-dir, pass it here too"));
      }
      member->contents_ = *std::move(contents);
      return member;
    }
    if (!absl::IsUnavailable(contents.status())) return contents.status();
    if (base::SteadyNow() >= end) {
      return absl::UnavailableError(base::StrCat("a member runs on ", data_dir, ": stop it first"));
    }
    if (absl::Status go_on = GoOnUnlessInterrupted(); !go_on.ok()) return go_on;
    absl::SleepFor(kRetry);
  }
}

}  // namespace kvd::utl
