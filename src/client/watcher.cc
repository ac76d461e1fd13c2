// kvd::Watcher.
#include <memory>
#include <utility>

#include "client/activity.h"
#include "client/mailbox.h"
#include "client/watch_stream.h"
#include "kvd/async_client.h"

namespace kvd {
namespace embed {
namespace {

class Watching final : public Activity {
 public:
  using Started = Result<std::unique_ptr<Watcher>>;

  Watching(std::shared_ptr<Connection> shared, KeyRange keys, const WatchOptions& options)
      : Activity(std::move(shared)), keys_(std::move(keys)), options_(options) {}

  Future<Started> future() const { return started_.future(); }
  // These two are for any thread.
  Mailbox<Changes>& mailbox() const { return *mailbox_; }
  void RequestProgress() {
    Post([this] { stream_->WantProgress(true); });
  }

 private:
  void Begin() override {
    stream_ = std::make_unique<WatchStream>(
        *connection_, keys_, options_, /*needs_leader=*/false,
        WatchStream::Events{[this](const Status& link) { OnLink(link); },
                            [this](Changes changes, size_t bytes) { OnChanges(std::move(changes), bytes); },
                            [this](const Status& why) { End(why); }});
  }
  void OnLink(const Status& link);
  void OnChanges(Changes changes, size_t bytes) {
    if (!stream_->IsWanted(changes)) return;
    if (!mailbox_->Push(std::move(changes), bytes)) stream_->SetPaused(true);
  }
  void OnEnd(const Status& why) override {
    stream_ = nullptr;
    started_.Set(connection_->Explain(why, link_));
    mailbox_->End(why);
  }

  const KeyRange keys_;
  const WatchOptions options_;
  StartPromise<Started> started_{*connection_};
  const std::shared_ptr<Mailbox<Changes>> mailbox_ = std::make_shared<Mailbox<Changes>>(
      *connection_, [this] { Post([this] { stream_->SetPaused(false); }); });
  std::unique_ptr<WatchStream> stream_;
  Status link_;
};

class WatcherImpl final : public Watcher {
 public:
  explicit WatcherImpl(std::shared_ptr<Watching> watching) : watching_(std::move(watching)) {}
  ~WatcherImpl() override { Cancel(); }

  Future<Result<Changes>> NextAsync(const CallOptions& options) override {
    return watching_->mailbox().Next(options);
  }
  void Cancel() override {
    const Status why(Code::kCancelled, "the watch was cancelled");
    watching_->mailbox().Cancel(why);
    watching_->PostEnd(why);
  }
  void RequestProgress() override { watching_->RequestProgress(); }

 private:
  const std::shared_ptr<Watching> watching_;
};

void Watching::OnLink(const Status& link) {
  link_ = link;
  if (!link.ok() || !started_.is_open()) return;
  Settle();
  started_.Set(std::unique_ptr<Watcher>(std::make_unique<WatcherImpl>(Self<Watching>())));
}

}  // namespace
}  // namespace embed

Future<Result<std::unique_ptr<Watcher>>> AsyncClient::WatchRange(const KeyRange& keys,
                                                                 const WatchOptions& watch,
                                                                 const CallOptions& options) const {
  return embed::LaunchNew<embed::Watching>(options, connection_, keys, watch);
}

}  // namespace kvd
