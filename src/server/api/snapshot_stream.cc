#include "server/api/snapshot_stream.h"

#include <algorithm>
#include <string>
#include <utility>

#include "base/log.h"
#include "base/protobuf_wire.h"
#include "base/strings.h"
#include "net/front_door.h"
#include "server/api/call_helpers.h"
#include "server/membership/version.h"

namespace kvd::server {
namespace {

// Eight times that of etcd: each message costs both sides time. Larger ones gain no more.
constexpr size_t kChunkBytes = size_t{256} * 1024;
// No chunk is written while this much waits for the client.
constexpr size_t kMaxQueuedBytes = size_t{1} << 20;
static_assert(kMaxQueuedBytes >= net::FrontDoorOptions{}.stream_high_bytes, "OnWritable must follow");
// A client that takes nothing for this long is cut off: the database cannot remove the records of its image, and
// others wait for its place.
constexpr base::Nanos kStallLimit = std::chrono::minutes(1);
constexpr base::Nanos kProgressInterval = std::chrono::seconds(5);

}  // namespace

Error SnapshotStream::Begin(const Caller& caller) {
  caller_ = caller;
  return gate_.maintenance().Snapshot(
      caller, [self = shared_from_this()] { return !self->closed_.load(std::memory_order_acquire); },
      [self = shared_from_this()](absl::StatusOr<std::shared_ptr<SnapshotImage>> image) {
        self->executor_.Post([self, image = std::move(image)]() mutable {
          if (!image.ok()) return self->Fail(image.status());
          self->Send(*std::move(image));
        });
      });
}

void SnapshotStream::OnWritable() {
  executor_.Post([self = shared_from_this()] { self->WriteChunks(); });
}

void SnapshotStream::OnClosed() {
  closed_.store(true, std::memory_order_release);
  executor_.Post([self = shared_from_this()] { self->Release(); });
}

void SnapshotStream::Send(std::shared_ptr<SnapshotImage> image) {
  if (closed_.load(std::memory_order_acquire)) return;
  size_ = image->size_bytes();
  reader_ = std::make_unique<BackupReader>(std::move(image), executor_.clock());
  KVD_LOG(kInfo, "sending database snapshot to client", {"total-bytes", size_});
  taken_at_ = executor_.clock().Monotonic();
  WatchProgress();
  WriteChunks();
}

void SnapshotStream::WatchProgress() {
  if (reader_ == nullptr || EndIfForbidden()) return;
  const base::Nanos now = executor_.clock().Monotonic();
  const uint64_t taken = written_ - std::min<uint64_t>(written_, call_->queued_bytes());
  if (taken != taken_) {
    taken_ = taken;
    taken_at_ = now;
  } else if (now - taken_at_ >= kStallLimit) {
    return Fail(absl::DeadlineExceededError("the client has taken nothing of the snapshot for a minute"));
  }
  const absl::Status allowed = reader_->CheckDuration(gate_.maintenance().Health().no_space);
  if (!allowed.ok()) return Fail(allowed);
  executor_.PostAfter(kProgressInterval, [self = shared_from_this()] { self->WatchProgress(); });
}

// As for a watch, the token may end meanwhile.
bool SnapshotStream::EndIfForbidden() {
  if (caller_.is_anonymous()) caller_ = gate_.CallerOf(*call_);
  const Error refused = gate_.CheckAdmin(caller_);
  if (refused == Error::kOk) return false;
  Finish(*call_, refused);
  Release();
  return true;
}

void SnapshotStream::WriteChunks() {
  while (reader_ != nullptr && !closed_.load(std::memory_order_acquire)) {
    if (call_->queued_bytes() >= kMaxQueuedBytes) return;  // until OnWritable
    if (EndIfForbidden()) return;
    const bool at_end = written_ == size_;
    absl::StatusOr<std::string> blob = reader_->Read(kChunkBytes);
    if (!blob.ok()) return Fail(blob.status());
    written_ += blob->size();
    std::string head;  // of SnapshotResponse{remaining_bytes = 2, blob = 3, version = 4}
    if (!at_end) AppendUint64Field(head, 2, size_ - written_);
    base::AppendLength(head, 3, blob->size());
    std::string tail;
    const Version version = gate_.cluster().View()->version.value_or(ServerVersion());
    AppendBytesField(tail, 4, StorageVersion(version).ToString());
    net::Message message(std::move(head));
    message.Append(net::Piece(*std::move(blob)));
    message.AppendCopy(tail);
    call_->Write(std::move(message));
    if (!at_end) continue;
    KVD_LOG(kInfo, "successfully sent database snapshot to client", {"total-bytes", size_});
    Release();
    call_->Finish(net::StatusCode::kOk, "");
  }
}

void SnapshotStream::Fail(const absl::Status& status) {
  KVD_LOG(kWarn, "failed to send a database snapshot to a client", {"error", status});
  const net::StatusCode code = absl::IsResourceExhausted(status)  ? net::StatusCode::kResourceExhausted
                               : absl::IsDeadlineExceeded(status) ? net::StatusCode::kDeadlineExceeded
                                                                  : net::StatusCode::kInternal;
  call_->Finish(code, std::string(base::FromAbsl(status.message())));
  Release();
}

void SnapshotStream::Release() {
  reader_.reset();
}

}  // namespace kvd::server
