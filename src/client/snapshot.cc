// Admin::Snapshot.
#include <unistd.h>

#include <atomic>
#include <filesystem>
#include <memory>
#include <string>
#include <system_error>
#include <utility>

#include "base/log.h"
#include "base/output_path.h"
#include "base/strings.h"
#include "client/activity.h"
#include "client/backup_file.h"
#include "client/codec.h"
#include "kvd/admin.h"

namespace kvd {
namespace embed {
namespace {

class Saving final : public Activity {
 public:
  Saving(std::shared_ptr<Connection> shared, std::string path)
      : Activity(std::move(shared)), path_(std::move(path)) {}
  Future<Result<SnapshotInfo>> future() const { return result_.future(); }

 private:
  static constexpr size_t kMostUnwritten = size_t{4} << 20;

  void Begin() override {
    OnFile([this] { return CreateFile(); }, [this] { CatchUp(); });
  }
  absl::Status CreateFile() {
    static std::atomic<uint64_t> count{0};
    const absl::StatusOr<std::string> file = base::FileToReplace(path_);
    if (!file.ok()) return file.status();
    return file_.Create(*file, base::StrCat(*file, ".", getpid(), "-", ++count, ".part"));
  }
  absl::Status PublishFile() {
    const absl::StatusOr<std::string> kept = file_.Publish(BackupFile::Source::kCurrent, [this] {
      return is_over_ ? absl::CancelledError() : absl::OkStatus();
    });
    if (!kept.ok()) return kept.status();
    if (!kept->empty())
      KVD_LOG(kWarn, "the former backup has a higher revision than the store, and is kept", {"path", *kept});
    absl::Status synced = file_.SyncName();
    if (synced.ok()) result_.Set(SnapshotInfo{static_cast<int64_t>(file_.size())});
    return synced;
  }
  // A member sends what it has, also if it is cut off from the others. After a linearizable read it has
  // everything.
  void CatchUp() {
    stream_ = nullptr;
    route_ = connection_->transport().route();
    steps_.Ask<pb::RangeResponse>(kRange, EncodeRead("snapshot", {.count_only = true}),
                                  [this](const Result<pb::RangeResponse>& read) {
                                    if (read.ok()) return Open();
                                    if (ErrorOf(read.status()) != Error::kOutOfService)
                                      return End(read.status());
                                    OpenIfAlone(read.status());
                                  });
  }
  // The only member of a store has applied each acknowledged write. It may have the last copy of a deleted directory.
  void OpenIfAlone(const Status& refusal) {
    route_ = connection_->transport().route();
    steps_.Ask<pb::MemberListResponse>({"/etcdserverpb.Cluster/MemberList", Method::Kind::kStale}, "",
                                       [this, refusal](const Result<pb::MemberListResponse>& list) {
                                         list.ok() && list->members_size() == 1 ? Open() : End(refusal);
                                       });
  }
  void Open() {
    stream_ = std::make_unique<LoginStream>(
        *connection_, StreamRequest{"/etcdserverpb.Maintenance/Snapshot", "", /*is_only_message=*/true},
        StreamEvents{[this](const std::string& message) { OnMessage(message); },
                     [this](const Status& why) { OnStreamEnd(why); }});
  }
  void OnMessage(const std::string& message) {
    if (!has_data_ && connection_->transport().route() != route_)
      return CatchUp();  // it may be another member
    has_data_ = true;
    pb::SnapshotResponse response;
    if (!response.ParseFromString(message)) return End({Code::kInternal, "a response cannot be read"});
    const size_t bytes = response.blob().size();
    unwritten_ += bytes;
    if (unwritten_ >= kMostUnwritten) stream_->SetPaused(true);
    OnFile([this, blob = std::move(*response.mutable_blob())] { return file_.Append(blob); },
           [this, bytes] {
             unwritten_ -= bytes;
             if (unwritten_ == 0) stream_->SetPaused(false);
           });
  }
  void OnStreamEnd(const Status& why) {
    if (!why.ok()) return End(why);
    OnFile([this] { return PublishFile(); }, [this] { End({}); });
  }
  // Runs `work` on the thread for files, and then `next` on the loop.
  void OnFile(std::function<absl::Status()> work, std::function<void()> next) {
    connection_->files().Run(
        [this, self = shared_from_this(), step = std::move(work), then = std::move(next)] {
          if (is_over_) return;
          const Status done = FromAbsl(step());
          if (done.ok()) return Post(then);
          is_over_ = true;
          PostEnd(done);
        });
  }
  void OnEnd(const Status& why) override {
    is_over_ = true;
    steps_.Clear();
    stream_ = nullptr;
    connection_->files().Run([this, self = shared_from_this(), cause = connection_->Explain(why)] {
      file_.Discard();
      if (!cause.ok()) result_.Set(cause);
    });
  }

  const Promise<Result<SnapshotInfo>> result_ = connection_->Begin<Result<SnapshotInfo>>();
  std::atomic<bool> is_over_{false};
  const std::string path_;
  BackupFile file_;  // for the thread for files
  // For the loop.
  Steps steps_{*connection_};
  std::unique_ptr<LoginStream> stream_;
  uint64_t route_ = 0;
  bool has_data_ = false;
  size_t unwritten_ = 0;
};

}  // namespace
}  // namespace embed

Future<Result<SnapshotInfo>> Admin::Snapshot(std::string path, const CallOptions& options) const {
  // The program may change its working directory meanwhile. Without one, creating the file reports the error.
  std::error_code error;
  if (const auto whole = std::filesystem::absolute(path, error); !error) path = whole.string();
  return embed::LaunchNew<embed::Saving>(options, connection_, std::move(path));
}

}  // namespace kvd
