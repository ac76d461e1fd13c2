// Who leads an election: the candidate with the oldest key.
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <utility>

#include "client/activity.h"
#include "client/codec.h"
#include "client/follower.h"
#include "client/mailbox.h"
#include "kvd/async_client.h"

namespace kvd {
namespace embed {
namespace {

KeyRange CandidatesOf(std::string_view election) {
  return KeyRange::Prefix(std::string(election) + "/");
}

class Observing final : public Activity {
 public:
  using Started = Result<std::unique_ptr<Observer>>;
  using Leader = std::optional<KeyValue>;

  Observing(std::shared_ptr<Connection> shared, std::string_view election)
      : Activity(std::move(shared)), range_(CandidatesOf(election)) {}

  Future<Started> future() const { return started_.future(); }
  Mailbox<Leader>& mailbox() const { return *mailbox_; }

 private:
  void Begin() override {
    follower_ =
        std::make_unique<Follower>(*connection_, range_,
                                   Follower::Events{[this](Page all) { OnState(std::move(all)); },
                                                    [this](const Changes& changes) { OnChanges(changes); },
                                                    [this](const Status& why) { End(why); }});
  }
  void OnState(Page all);
  void OnChanges(const Changes& changes) {
    for (size_t i = 0; i < changes.events.size(); ++i) {
      const KeyValue& kv = changes.events[i].kv;
      candidates_.erase(kv.key);
      if (!changes.events[i].is_delete) candidates_.emplace(kv.key, kv);
      if (i + 1 == changes.events.size() || changes.events[i + 1].kv.mod_revision != kv.mod_revision)
        Announce();
    }
  }
  void Announce() {
    const KeyValue* oldest = nullptr;
    for (const auto& [key, kv] : candidates_) {
      if (oldest == nullptr || kv.create_revision < oldest->create_revision) oldest = &kv;
    }
    const std::pair now = oldest == nullptr ? Identity() : Identity(oldest->key, oldest->mod_revision);
    if (std::exchange(announced_, now) == now) return;
    const size_t bytes = sizeof(Leader) + (oldest == nullptr ? 0 : oldest->key.size() + oldest->value.size());
    if (!mailbox_->Push(oldest == nullptr ? Leader() : *oldest, bytes)) follower_->SetPaused(true);
  }
  void OnEnd(const Status& why) override {
    follower_ = nullptr;
    started_.Set(connection_->Explain(why));
    mailbox_->End(why);
  }

  using Identity = std::pair<std::string, int64_t>;

  const KeyRange range_;
  StartPromise<Started> started_{*connection_};
  const std::shared_ptr<Mailbox<Leader>> mailbox_ = std::make_shared<Mailbox<Leader>>(
      *connection_, [this] { Post([this] { follower_->SetPaused(false); }); });
  std::unique_ptr<Follower> follower_;
  std::map<std::string, KeyValue> candidates_;
  std::optional<Identity> announced_;
};

class ObserverImpl final : public Observer {
 public:
  explicit ObserverImpl(std::shared_ptr<Observing> observing) : observing_(std::move(observing)) {}
  ~ObserverImpl() override { Cancel(); }

  Future<Result<std::optional<KeyValue>>> NextAsync(const CallOptions& options) override {
    return observing_->mailbox().Next(options);
  }
  void Cancel() override {
    const Status why(Code::kCancelled, "the observer was cancelled");
    observing_->mailbox().Cancel(why);
    observing_->PostEnd(why);
  }

 private:
  const std::shared_ptr<Observing> observing_;
};

void Observing::OnState(Page all) {
  candidates_.clear();
  for (KeyValue& kv : all.kvs) {
    std::string key = kv.key;
    candidates_.emplace(std::move(key), std::move(kv));
  }
  Announce();
  if (!started_.is_open()) return;
  Settle();
  started_.Set(std::unique_ptr<Observer>(std::make_unique<ObserverImpl>(Self<Observing>())));
}

}  // namespace
}  // namespace embed

Future<Result<std::optional<KeyValue>>> AsyncClient::LeaderOf(std::string_view election,
                                                              const CallOptions& options) const {
  return connection_->Ask<etcdserverpb::RangeResponse>(
      embed::kRange,
      embed::EncodeRead(embed::CandidatesOf(election), {.limit = 1, .sort_by = SortBy::kCreateRevision}),
      options, embed::TakeFirst);
}

Future<Result<std::unique_ptr<Observer>>> AsyncClient::Observe(std::string_view election,
                                                               const CallOptions& options) const {
  return embed::LaunchNew<embed::Observing>(options, connection_, election);
}

}  // namespace kvd
