#include "watch_stream.h"

#include <algorithm>
#include <string>
#include <string_view>
#include <utility>

#include "absl/time/clock.h"
#include "stream_calls.h"

namespace kvd::ctl {
namespace {

constexpr std::string_view kOldToken = "the stream had an old token";

bool CanResume(const grpc::Status& status) {
  return status.error_code() == grpc::StatusCode::UNAVAILABLE ||
         status.error_code() == grpc::StatusCode::INTERNAL;
}

}  // namespace

void WatchStream::Write(const etcdserverpb::WatchRequest& request) {
  // After a failed write the reading thread finds the end of the stream and opens the next one.
  if (stream_ != nullptr) stream_->Write(request);
}

void WatchStream::Add(const etcdserverpb::WatchCreateRequest& request) {
  base::MutexLock lock(mutex_);
  watchers_.push_back({request});
  if (stream_ == nullptr) return;
  created_order_.push_back(watchers_.size() - 1);
  etcdserverpb::WatchRequest message;
  *message.mutable_create_request() = request;
  Write(message);
}

void WatchStream::RequestProgress() {
  base::MutexLock lock(mutex_);
  etcdserverpb::WatchRequest message;
  message.mutable_progress_request();
  Write(message);
}

void WatchStream::Stop() {
  base::MutexLock lock(mutex_);
  stopped_ = true;
  if (context_ != nullptr) context_->TryCancel();
}

grpc::Status WatchStream::Open() {
  std::shared_ptr<grpc::Channel> channel;
  if (grpc::Status status = ConnectAndLogIn(client_, absl::Now() + connect_timeout_, &channel); !status.ok())
    return status;
  auto context = std::make_unique<grpc::ClientContext>();
  context->AddMetadata("hasleader", "true");
  if (grpc::Status status = client_.Prepare(*context); !status.ok()) return status;
  base::MutexLock lock(mutex_);
  stream_ = nullptr;
  context_ = std::move(context);
  stream_ = etcdserverpb::Watch::NewStub(channel)->Watch(context_.get());
  created_order_.clear();
  for (size_t i = 0; i < watchers_.size(); ++i) {
    watchers_[i].id = -1;
    if (!watchers_[i].open) continue;
    created_order_.push_back(i);
    etcdserverpb::WatchRequest message;
    *message.mutable_create_request() = watchers_[i].request;
    Write(message);
  }
  return grpc::Status::OK;
}

grpc::Status WatchStream::Run() {
  while (true) {
    if (grpc::Status status = Open(); !status.ok()) return status;
    bool done = false;
    grpc::Status status = Serve(&done);
    if (done) return grpc::Status::OK;
    // The new token must come from this endpoint: a member without a quorum gives tokens that only it knows.
    if (status.error_message() == kOldToken || RenewToken(status.error_message())) continue;
    if (!CanResume(status)) return status;
    if (SaysNoLeader(status) && ++without_leader_ >= client_.endpoints().size()) return status;
    client_.Skip();
  }
}

bool WatchStream::RenewToken(std::string_view reason) {
  if (renewed_token_ || !client_.ForgetToken(reason)) return false;
  renewed_token_ = true;
  return true;
}

grpc::Status WatchStream::Serve(bool* done) {
  Stream* stream;
  {
    base::MutexLock lock(mutex_);
    stream = stream_.get();
    if (stopped_) context_->TryCancel();
  }
  etcdserverpb::WatchResponse response;
  bool renewed = false;
  while (stream->Read(&response)) {
    renewed = response.created() && response.canceled() && RenewToken(response.cancel_reason());
    if (response.created() && !response.canceled()) {
      renewed_token_ = false;
      without_leader_ = 0;
    }
    if (!renewed && Handle(response)) continue;
    *done = !renewed;
    base::MutexLock lock(mutex_);
    context_->TryCancel();
    break;
  }
  grpc::Status status = stream->Finish();
  if (renewed) status = {grpc::StatusCode::UNAVAILABLE, std::string(kOldToken)};
  base::MutexLock lock(mutex_);
  stream_ = nullptr;
  *done = *done || stopped_;
  return status;
}

// Updates the table of watchers, and passes events and cancellations to Deliver.
bool WatchStream::Handle(const etcdserverpb::WatchResponse& response) {
  if (response.created()) {
    base::MutexLock lock(mutex_);
    if (created_order_.empty()) return true;
    Watcher& watcher = watchers_[created_order_.front()];
    created_order_.erase(created_order_.begin());
    if (!response.canceled()) {
      watcher.id = response.watch_id();
      if (watcher.request.start_revision() == 0) {
        watcher.request.set_start_revision(response.header().revision() + 1);
      }
      return true;
    }
    // The server refused the watcher. Report it as created with this ID and cancelled.
    watcher.id = response.watch_id();
  }
  return Deliver(response);
}

bool WatchStream::Deliver(const etcdserverpb::WatchResponse& response) {
  std::vector<size_t> receivers;
  bool any_open = false;
  {
    base::MutexLock lock(mutex_);
    const bool to_all = response.watch_id() == -1 && !response.canceled();
    for (size_t i = 0; i < watchers_.size(); ++i) {
      Watcher& watcher = watchers_[i];
      if (watcher.open && (to_all || watcher.id == response.watch_id())) {
        receivers.push_back(i);
        watcher.open = !response.canceled();
        for (const mvccpb::Event& event : response.events()) {
          watcher.request.set_start_revision(
              std::max(watcher.request.start_revision(), event.kv().mod_revision() + 1));
        }
      }
      any_open = any_open || watcher.open;
    }
  }
  for (size_t receiver : receivers) {
    if (!on_response_(receiver, response)) return false;
  }
  return any_open;
}

}  // namespace kvd::ctl
