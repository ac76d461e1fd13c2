// kvd::Mirror.
#include <atomic>
#include <functional>
#include <map>
#include <memory>
#include <mutex>
#include <shared_mutex>
#include <string>
#include <utility>

#include "client/activity.h"
#include "client/follower.h"
#include "client/mirror_keys.h"
#include "client/program_signals.h"
#include "kvd/async_client.h"

namespace kvd {
namespace embed {
namespace {

// The keys of a mirror. The loop changes them, and any thread reads them.
class MirroredKeys {
 public:
  std::optional<KeyValue> Get(std::string_view key) const {
    const std::shared_lock lock(mutex_);
    const auto found = keys_.find(key);
    return found == keys_.end() ? std::nullopt : std::optional(found->second);
  }
  bool Contains(std::string_view key) const {
    const std::shared_lock lock(mutex_);
    return keys_.contains(key);
  }
  size_t size() const {
    const std::shared_lock lock(mutex_);
    return keys_.size();
  }
  Page List(std::string_view prefix, bool keys_only = false) const {
    const std::shared_lock lock(mutex_);
    Page page{.revision = revision_};
    for (auto at = keys_.lower_bound(prefix); at != keys_.end() && at->first.starts_with(prefix); ++at) {
      const KeyValue& kv = at->second;
      page.kvs.push_back({.key = kv.key,
                          .value = keys_only ? std::string() : kv.value,
                          .create_revision = kv.create_revision,
                          .mod_revision = kv.mod_revision,
                          .version = kv.version,
                          .lease = kv.lease});
    }
    page.count = static_cast<int64_t>(page.kvs.size());
    return page;
  }
  int64_t revision() const { return revision_; }

  // Also sets the previous values.
  void Apply(Changes& changes) {
    const std::lock_guard lock(mutex_);
    for (Change& change : changes.events) {
      if (auto old = keys_.extract(change.kv.key)) change.previous = std::move(old.mapped());
      if (!change.is_delete) keys_.emplace(change.kv.key, change.kv);
    }
    revision_ = changes.revision;
  }
  // What leads from the present keys to `all`, which is sorted. For the loop.
  Changes DifferenceTo(Page all) const {
    Changes changes{.revision = all.revision};
    auto old = keys_.begin();
    const auto drop = [&] {
      changes.events.push_back({true, {.key = (old++)->first, .value = {}, .mod_revision = all.revision}});
    };
    for (KeyValue& kv : all.kvs) {
      while (old != keys_.end() && old->first < kv.key) drop();
      const bool is_known = old != keys_.end() && old->first == kv.key;
      if (!is_known || !IsSame((old++)->second, kv)) changes.events.push_back({false, std::move(kv)});
    }
    while (old != keys_.end()) drop();
    return changes;
  }

 private:
  // After a restore, one revision can stand for two values.
  static bool IsSame(const KeyValue& a, const KeyValue& b) {
    return a.mod_revision == b.mod_revision && a.create_revision == b.create_revision &&
           a.version == b.version && a.lease == b.lease && a.value == b.value;
  }

  mutable std::shared_mutex mutex_;
  std::map<std::string, KeyValue, std::less<>> keys_;
  std::atomic<int64_t> revision_{0};
};

class Mirroring final : public Activity {
 public:
  using Started = Result<std::unique_ptr<Mirror>>;

  Mirroring(std::shared_ptr<Connection> shared, KeyRange range, MirrorOptions options)
      : Activity(std::move(shared)),
        range_(std::move(range)),
        has_callback_(options.on_change != nullptr),
        on_change_(WithCallersSignals(std::move(options.on_change))) {}

  Future<Started> future() const { return started_.future(); }

  // These are for any thread.
  const MirroredKeys& keys() const { return keys_; }
  Status status() const {
    const std::lock_guard lock(status_mutex_);
    if (!status_.ok() || !is_paused_) return status_;
    return {
        Code::kUnavailable,
        "the mirror is paused until on_change has caught up; a callback of this client blocks or is slow, so "
        "move its work to another thread"};
  }
  Future<Status> Reach(int64_t wanted, const CallOptions& options) {
    const Promise<Status> promise(connection_->callbacks());
    if (keys_.revision() >= wanted) {
      promise.Set({});
    } else {
      connection_->loop().Post([self = Self<Mirroring>(), wanted, promise, limit = Limit::Of(options)] {
        self->AddWaiter(wanted, promise, limit);
      });
    }
    return promise.future();
  }
  void Close() {
    is_closed_ = true;
    PostEnd({Code::kCancelled, "the mirror was destroyed"});
    // The loop gets here if the program has dropped the future of the mirror. A callback may be waiting for
    // the loop.
    if (connection_->loop().IsCurrent()) return DropCallbackLater();
    const std::lock_guard lock(callback_mutex_);
    if (!is_in_callback_) on_change_ = nullptr;
  }

 private:
  // The watch pauses when the waiting calls of on_change reach both limits. The first call alone can have any size.
  static constexpr size_t kMostCallbacks = 64;
  static constexpr size_t kMostBytes = size_t{8} << 20;

  struct Waiter {
    Promise<Status> promise;
    std::shared_ptr<Wait> wait;
  };

  void Begin() override {
    follower_ =
        std::make_unique<Follower>(*connection_, range_,
                                   Follower::Events{[this](Page all) { OnState(std::move(all)); },
                                                    [this](Changes changes) { Apply(std::move(changes)); },
                                                    [this](const Status& why) { End(why); },
                                                    [this](const Status& link) { SetStatus(link); }});
  }
  void OnState(Page all);
  void Apply(Changes changes) {
    keys_.Apply(changes);
    if (has_callback_ && (!changes.events.empty() || started_.is_open())) Announce(std::move(changes));
    while (!waiters_.empty() && waiters_.begin()->first.first <= keys_.revision()) EndFirstWaiter({});
    follower_->WantProgress(!waiters_.empty());
  }
  void Announce(Changes changes) {
    size_t bytes = 0;
    for (const Change& change : changes.events) {
      bytes += sizeof change + change.kv.key.size() + change.kv.value.size();
      if (change.previous) bytes += change.previous->key.size() + change.previous->value.size();
    }
    callback_bytes_ += bytes;
    if (++callbacks_ >= kMostCallbacks && callback_bytes_ >= kMostBytes) SetPaused(true);
    connection_->callbacks()->Run([self = Self<Mirroring>(), announced = std::move(changes), bytes] {
      const std::lock_guard lock(self->callback_mutex_);
      self->is_in_callback_ = true;
      if (!self->is_closed_) self->on_change_(announced);
      self->is_in_callback_ = false;
      if (self->is_closed_) self->on_change_ = nullptr;
      self->Post([mirror = self.get(), bytes] {
        mirror->callback_bytes_ -= bytes;
        if (--mirror->callbacks_ == 0) mirror->SetPaused(false);
      });
    });
  }
  void SetPaused(bool paused) {
    is_paused_ = paused;
    follower_->SetPaused(paused);
  }
  // What on_change has captured may block in its destructor, so the loop must not destroy it.
  void DropCallbackLater() {
    if (!has_callback_) return;
    connection_->callbacks()->Run([self = Self<Mirroring>()] {
      const std::lock_guard lock(self->callback_mutex_);
      self->on_change_ = nullptr;
    });
  }
  void AddWaiter(int64_t wanted, const Promise<Status>& promise, const Limit& limit) {
    if (keys_.revision() >= wanted) return promise.Set({});
    if (has_ended()) return promise.Set(status());
    const std::pair place(wanted, ++waiter_count_);
    const auto give_up = [self = Self<Mirroring>(), place, promise](const Status& why) {
      self->waiters_.erase(place);
      if (!self->has_ended()) self->follower_->WantProgress(!self->waiters_.empty());
      const Status cause = why.code() == Code::kDeadlineExceeded ? self->status() : Status();
      promise.Set(cause.ok() ? why : Status(why.code(), why.message() + ": " + cause.message()));
    };
    waiters_.emplace(place, Waiter{promise, connection_->waits().Begin(limit, give_up)});
    follower_->WantProgress(true);
  }
  void EndFirstWaiter(const Status& result) {
    const Waiter waiter = std::move(waiters_.extract(waiters_.begin()).mapped());
    waiter.wait->End();
    waiter.promise.Set(result);
  }
  void SetStatus(const Status& now) {
    const std::lock_guard lock(status_mutex_);
    status_ = now;
  }
  void OnEnd(const Status& why) override {
    follower_ = nullptr;
    if (started_.is_open()) DropCallbackLater();
    started_.Set(connection_->Explain(why, status()));
    SetStatus(why);
    while (!waiters_.empty()) EndFirstWaiter(why);
  }

  const KeyRange range_;
  const bool has_callback_;
  MirroredKeys keys_;
  mutable std::mutex status_mutex_;
  Status status_;
  std::recursive_mutex callback_mutex_;  // held while on_change runs, which may destroy the mirror
  std::function<void(const Changes&)> on_change_;
  bool is_in_callback_ = false;
  std::atomic<bool> is_closed_{false};
  std::atomic<bool> is_paused_{false};

  // For the loop.
  StartPromise<Started> started_{*connection_};
  std::unique_ptr<Follower> follower_;
  size_t callbacks_ = 0;
  size_t callback_bytes_ = 0;
  std::map<std::pair<int64_t, uint64_t>, Waiter> waiters_;  // by the revision that they want
  uint64_t waiter_count_ = 0;
};

class MirrorImpl final : public Mirror {
 public:
  explicit MirrorImpl(std::shared_ptr<Mirroring> mirroring) : mirroring_(std::move(mirroring)) {}
  ~MirrorImpl() override { mirroring_->Close(); }

  std::optional<KeyValue> Get(std::string_view key) const override { return mirroring_->keys().Get(key); }
  Page List(std::string_view prefix) const override { return mirroring_->keys().List(prefix); }
  int64_t revision() const override { return mirroring_->keys().revision(); }
  Status status() const override { return mirroring_->status(); }
  Future<Status> ReachAsync(int64_t wanted, const CallOptions& options) override {
    return mirroring_->Reach(wanted, options);
  }

  static const MirroredKeys& KeysIn(const Mirror& mirror) {
    return static_cast<const MirrorImpl&>(mirror).mirroring_->keys();
  }

 private:
  const std::shared_ptr<Mirroring> mirroring_;
};

void Mirroring::OnState(Page all) {
  SetStatus({});
  Apply(keys_.DifferenceTo(std::move(all)));
  if (!started_.is_open()) return;
  Settle();
  started_.Set(std::unique_ptr<Mirror>(std::make_unique<MirrorImpl>(Self<Mirroring>())));
}

}  // namespace

size_t SizeOfMirror(const Mirror& mirror) {
  return MirrorImpl::KeysIn(mirror).size();
}

bool MirrorContains(const Mirror& mirror, std::string_view key) {
  return MirrorImpl::KeysIn(mirror).Contains(key);
}

Page KeysOfMirror(const Mirror& mirror, std::string_view prefix) {
  return MirrorImpl::KeysIn(mirror).List(prefix, /*keys_only=*/true);
}

}  // namespace embed

Future<Result<std::unique_ptr<Mirror>>> AsyncClient::OpenMirror(const KeyRange& keys, MirrorOptions mirror,
                                                                const CallOptions& options) const {
  return embed::LaunchNew<embed::Mirroring>(options, connection_, keys, std::move(mirror));
}

}  // namespace kvd
