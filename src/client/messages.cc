#include "client/messages.h"

#include "client/watch_stream.h"

namespace kvd::embed {
namespace {

class CallMessages final : public Messages {
 public:
  CallMessages(const std::shared_ptr<Connection>& shared, StreamRequest request,
               std::chrono::milliseconds patience)
      : Messages(shared, patience), request_(std::move(request)) {}

 private:
  // A member that has the call may take any time for its first message.
  void Begin() override {
    give_up_.After(patience_, [this] {
      if (const Status reached = connection_->transport().Reachability(request_.endpoint); !reached.ok())
        End(reached);
    });
    Open();
  }

  void Open() {
    const auto on_message = [this](const std::string& message) {
      repeat_until_ = Time::min();
      give_up_.Clear();
      Push(message);
    };
    const auto on_end = [this](const Status& why) {
      if (why.code() != Code::kUnavailable || Now() + 2 * kRetryPause >= repeat_until_) return End(why);
      pause_.After(kRetryPause, [this] { Open(); });
    };
    stream_ = std::make_unique<LoginStream>(*connection_, request_, StreamEvents{on_message, on_end});
  }

  void SetPaused(bool paused) override { stream_->SetPaused(paused); }

  void OnEnd(const Status& why) override {
    give_up_.Clear();
    pause_.Clear();
    stream_ = nullptr;
    mailbox_->End(request_.endpoint.empty() ? connection_->Explain(why) : why);
  }

  const StreamRequest request_;
  Time repeat_until_ = After(patience_);
  Steps pause_{*connection_};
  std::unique_ptr<LoginStream> stream_;
};

class WatchMessages final : public Messages {
 public:
  WatchMessages(const std::shared_ptr<Connection>& shared, KeyRange keys, const WatchOptions& options,
                std::chrono::milliseconds patience, Outages outages)
      : Messages(shared, patience), keys_(std::move(keys)), options_(options), outages_(std::move(outages)) {}

  void RequestProgress() override {
    Post([this] { stream_->WantProgress(true); });
  }

 private:
  void Begin() override {
    const auto on_changes = [this](const Changes& changes, size_t) {
      if (stream_->IsWanted(changes)) Push(message_);
      message_.clear();
    };
    stream_ = std::make_unique<WatchStream>(
        *connection_, keys_, options_, /*needs_leader=*/true,
        WatchStream::Events{[this](const Status& link) { OnLink(link); }, on_changes,
                            [this](const Status& why) { End(why); },
                            [this](const std::string& message) { message_ = message; }});
    OnLink(StatusOf(Error::kDeadlineExceeded));
  }

  void OnLink(const Status& link) {
    const bool was_served = std::exchange(link_, link).ok();
    outages_.on_link(link);
    if (link.ok()) return give_up_.Clear();
    if (!was_served) return;
    give_up_.After(patience_, [this] {
      const Status why = connection_->Explain(StatusOf(Error::kDeadlineExceeded), link_);
      if (!outages_.outlasts(why)) End(why);
    });
  }

  void SetPaused(bool paused) override { stream_->SetPaused(paused); }

  void OnEnd(const Status& why) override {
    if (!message_.empty()) Push(message_);
    give_up_.Clear();
    stream_ = nullptr;
    mailbox_->End(why);
  }

  const KeyRange keys_;
  const WatchOptions options_;
  const Outages outages_;
  Status link_;
  std::string message_;
  std::unique_ptr<WatchStream> stream_;
};

}  // namespace

void Messages::Push(const std::string& message) {
  if (!mailbox_->Push(message, message.size())) SetPaused(true);
}

std::shared_ptr<Messages> Messages::OfCall(const std::shared_ptr<Connection>& shared,
                                           const StreamRequest& request, std::chrono::milliseconds patience,
                                           const Limit& limit) {
  auto call = std::make_shared<CallMessages>(shared, request, patience);
  call->Launch(limit);
  return call;
}

std::shared_ptr<Messages> Messages::OfWatch(const std::shared_ptr<Connection>& shared, const KeyRange& keys,
                                            const WatchOptions& options, std::chrono::milliseconds patience,
                                            Outages outages) {
  auto watch = std::make_shared<WatchMessages>(shared, keys, options, patience, std::move(outages));
  watch->Launch({});
  return watch;
}

}  // namespace kvd::embed
