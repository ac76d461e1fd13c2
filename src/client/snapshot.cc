// Admin::Snapshot.
#include <unistd.h>

#include <atomic>
#include <filesystem>
#include <memory>
#include <string>
#include <system_error>
#include <utility>

#include "base/file_system.h"
#include "base/strings.h"
#include "client/activity.h"
#include "client/codec.h"
#include "kvd/admin.h"
#include "storage/image/image_reader.h"

namespace kvd {
namespace embed {
namespace {

// A backup that gets its name when it is complete. Blocks; for one thread.
class BackupFile {
 public:
  explicit BackupFile(std::string path) : path_(std::move(path)) {}

  absl::Status Create() {
    static std::atomic<uint64_t> count{0};
    const std::string part = base::StrCat(path_, ".", getpid(), "-", ++count, ".part");
    absl::StatusOr<std::unique_ptr<base::File>> file = fs_.Open(part, base::FileSystem::Mode::kCreateNew);
    if (!file.ok()) return file.status();
    file_ = *std::move(file);
    return absl::OkStatus();
  }
  absl::Status Append(std::string_view bytes) {
    return file_->WriteAt(std::exchange(size_, size_ + bytes.size()), bytes);
  }
  absl::Status Publish(absl::FunctionRef<absl::Status()> go_on) {
    if (!storage::image::HasSha256(size_)) return absl::DataLossError("the snapshot is incomplete");
    if (absl::Status intact = storage::image::CheckSha256(*file_, go_on).status(); !intact.ok())
      return intact;
    if (absl::Status synced = file_->Sync(); !synced.ok()) return synced;
    if (absl::Status renamed = fs_.Rename(file_->path(), path_); !renamed.ok()) return renamed;
    file_ = nullptr;
    const std::string parent = std::filesystem::path(path_).parent_path().string();
    return fs_.SyncDir(parent.empty() ? "." : parent);
  }
  void Discard() {
    if (const auto file = std::exchange(file_, nullptr)) fs_.Remove(file->path()).IgnoreError();
  }
  uint64_t size() const { return size_; }

 private:
  base::FileSystem& fs_ = base::PosixFileSystem();
  const std::string path_;
  std::unique_ptr<base::File> file_;
  uint64_t size_ = 0;
};

class Saving final : public Activity {
 public:
  Saving(std::shared_ptr<Connection> shared, std::string path)
      : Activity(std::move(shared)), file_(std::move(path)) {}
  Future<Result<SnapshotInfo>> future() const { return result_.future(); }

 private:
  static constexpr size_t kMostUnwritten = size_t{4} << 20;

  void Begin() override {
    OnFile([this] { return file_.Create(); }, [this] { CatchUp(); });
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
    OnFile(
        [this] {
          absl::Status published =
              file_.Publish([this] { return is_over_ ? absl::CancelledError() : absl::OkStatus(); });
          if (published.ok()) result_.Set(SnapshotInfo{static_cast<int64_t>(file_.size())});
          return published;
        },
        [this] { End({}); });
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
