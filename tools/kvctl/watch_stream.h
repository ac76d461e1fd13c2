// Watchers on one stream. If the stream fails, they continue at the next endpoint, each after the last
// revision that it has received. If the token of the stream has become invalid when a watcher is added, they
// continue on a stream with a new one.
//
// Thread-safety: Add, RequestProgress and Stop may be called from any thread; Run from one.
#pragma once

#include <grpcpp/grpcpp.h>

#include <functional>
#include <map>
#include <memory>
#include <string_view>
#include <vector>

#include "absl/base/thread_annotations.h"
#include "base/mutex.h"
#include "client.h"
#include "etcdserverpb/rpc.grpc.pb.h"

namespace kvd::ctl {

class WatchStream {
 public:
  // Gets the events, progress and cancellations of a watcher, with its number from Add. Run calls it; false
  // ends Run.
  using OnResponse = std::function<bool(size_t watcher, const etcdserverpb::WatchResponse&)>;

  // `client` must outlive the stream.
  WatchStream(Client& client, absl::Duration connect_timeout, OnResponse on_response)
      : client_(client), connect_timeout_(connect_timeout), on_response_(std::move(on_response)) {}

  // Starts a watcher now, or with Run. Watchers are numbered from 0.
  void Add(const etcdserverpb::WatchCreateRequest& request);
  // Requests a progress notification for all watchers.
  void RequestProgress();
  // Ends Run from another thread.
  void Stop();

  // Reads responses until all watchers are cancelled, on_response returns false, or Stop is called. Errors:
  // why the stream cannot continue.
  grpc::Status Run();

 private:
  using Stream = grpc::ClientReaderWriter<etcdserverpb::WatchRequest, etcdserverpb::WatchResponse>;

  struct Watcher {
    etcdserverpb::WatchCreateRequest request;  // start_revision is after the last received revision
    int64_t id = -1;                           // on the stream in use
    bool open = true;
  };

  grpc::Status Open();
  // Reads until the stream ends; sets *done if Run has to end as well.
  grpc::Status Serve(bool* done);
  bool Handle(const etcdserverpb::WatchResponse& response);
  // Whether a stream with a new token may succeed after this refusal of a watcher, or of the stream.
  bool RenewToken(std::string_view reason);
  bool Deliver(const etcdserverpb::WatchResponse& response);
  void Write(const etcdserverpb::WatchRequest& request) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);

  Client& client_;
  const absl::Duration connect_timeout_;
  const OnResponse on_response_;

  base::Mutex mutex_;
  std::vector<Watcher> watchers_ ABSL_GUARDED_BY(mutex_);
  std::vector<size_t> created_order_ ABSL_GUARDED_BY(mutex_);  // watchers whose creation is not answered yet
  std::unique_ptr<grpc::ClientContext> context_ ABSL_GUARDED_BY(mutex_);
  std::unique_ptr<Stream> stream_ ABSL_GUARDED_BY(mutex_);
  bool stopped_ ABSL_GUARDED_BY(mutex_) = false;
  // Only for the thread of Run. True from a RenewToken on until a watcher is created.
  bool renewed_token_ = false;
  // Only for the thread of Run. How often a member has said "no leader" since a watcher was last created.
  size_t without_leader_ = 0;
};

}  // namespace kvd::ctl
