// etcdserverpb.Maintenance.Snapshot: sends the store as an etcd database file, in chunks, and then its
// SHA-256.
//
// The file is made while it is sent (server/disk/snapshot_image.h). A slow client holds up the removal of
// compacted records, so a transfer may not take long while there is little space. It ends when its caller
// is no administrator any more, or when authentication is turned on for a caller without a user.
//
// Threads: the callbacks of the call run on its I/O thread, everything else on the executor.
// Ownership: borrows the gate and the executor.
#pragma once

#include <atomic>
#include <cstdint>
#include <memory>
#include <string_view>
#include <utility>

#include "absl/status/status.h"
#include "base/executor.h"
#include "net/grpc_call.h"
#include "server/disk/backup_reader.h"
#include "server/gate/gate.h"

namespace kvd::server {

class SnapshotStream final : public net::StreamHandler, public std::enable_shared_from_this<SnapshotStream> {
 public:
  SnapshotStream(Gate& gate, base::Executor& executor, std::shared_ptr<net::StreamCall> call)
      : gate_(gate), executor_(executor), call_(std::move(call)) {}

  // Asks the gate for a snapshot, and sends it when it is ready. With an error nothing is sent.
  Error Begin(const Caller& caller);

  void OnMessage(std::string_view) override {}
  void OnHalfClose() override {}
  void OnWritable() override;
  void OnClosed() override;

 private:
  void Send(std::shared_ptr<SnapshotImage> image);
  void WriteChunks();
  void WatchProgress();
  bool EndIfForbidden();
  void Fail(const absl::Status& status);
  void Release();

  Gate& gate_;
  base::Executor& executor_;
  const std::shared_ptr<net::StreamCall> call_;
  std::atomic<bool> closed_{false};

  // After Begin, on the executor only.
  Caller caller_;                         // who was admitted; anonymous while authentication is off
  std::unique_ptr<BackupReader> reader_;  // null before Send, and after the last chunk
  uint64_t size_ = 0;                     // of the database
  uint64_t written_ = 0;                  // to the call
  uint64_t taken_ = 0;                    // by the client, at the last look of WatchProgress
  base::Nanos taken_at_{0};               // when that last grew
};

}  // namespace kvd::server
