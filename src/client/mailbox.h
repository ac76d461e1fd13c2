// The items of a kvd::Feed between the client's loop and the program.
//
// Thread-safety: thread-safe. Ownership: shared; borrows the connection.
#pragma once

#include <cstddef>
#include <cstdint>
#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <mutex>
#include <optional>
#include <utility>

#include "client/connection.h"

namespace kvd::embed {

template <typename T>
class Mailbox : public std::enable_shared_from_this<Mailbox<T>> {
 public:
  // `on_drained` runs on a thread of the program, after Push has returned false.
  Mailbox(Connection& connection, std::function<void()> on_drained)
      : connection_(connection), on_drained_(std::move(on_drained)) {}

  Future<Result<T>> Next(const CallOptions& options) {
    const Promise<Result<T>> promise(connection_.callbacks());
    Future<Result<T>> future = promise.future();
    bool is_drained = false;
    {
      const std::lock_guard lock(mutex_);
      const Limit limit = Limit::Of(options);
      const Status over = limit.Check();
      // The promise has no callback yet, so it can be kept under the lock.
      if (!items_.empty() && over.code() != Code::kCancelled) {
        promise.Set(std::move(items_.front().first));
        bytes_ -= items_.front().second;
        items_.pop_front();
        is_drained = bytes_ < kMostBytes / 2 && std::exchange(is_full_, false);
      } else if (end_ && items_.empty()) {
        promise.Set(*end_);
      } else if (!over.ok()) {
        promise.Set(over);
      } else {
        AddReader(limit, promise);
      }
    }
    if (is_drained) on_drained_();
    return future;
  }

  // False if the sender is to pause.
  bool Push(T item, size_t bytes) {
    std::unique_lock lock(mutex_);
    if (end_) return true;
    while (!readers_.empty()) {
      const Reader reader = std::move(readers_.extract(readers_.begin()).mapped());
      if (!reader.wait->End()) continue;
      lock.unlock();
      reader.promise.Set(std::move(item));
      return true;
    }
    items_.emplace_back(std::move(item), bytes);
    bytes_ += bytes;
    is_full_ = is_full_ || bytes_ >= kMostBytes;
    return !is_full_;
  }

  // Readers get `why` after the last item. Only the first call counts.
  void End(const Status& why) {
    std::map<uint64_t, Reader> readers;
    {
      const std::lock_guard lock(mutex_);
      if (!end_) end_ = why;
      readers.swap(readers_);
    }
    for (const auto& [number, reader] : readers) {
      reader.wait->End();
      reader.promise.Set(why);
    }
  }
  // Ends at once, and drops the items.
  void Cancel(const Status& why) {
    End(why);
    const std::lock_guard lock(mutex_);
    end_ = why;
    items_.clear();
  }

 private:
  static constexpr size_t kMostBytes = size_t{8} << 20;

  struct Reader {
    Promise<Result<T>> promise;
    std::shared_ptr<Wait> wait;
  };

  void AddReader(const Limit& limit, const Promise<Result<T>>& promise) {
    const auto give_up = [self = this->shared_from_this(), number = ++count_, promise](const Status& why) {
      {
        const std::lock_guard lock(self->mutex_);
        self->readers_.erase(number);
      }
      promise.Set(why.code() == Code::kUnavailable ? self->connection_.Aborted() : why);
    };
    readers_.emplace(count_, Reader{promise, connection_.waits().Begin(limit, give_up)});
  }

  Connection& connection_;
  const std::function<void()> on_drained_;
  std::mutex mutex_;
  std::deque<std::pair<T, size_t>> items_;
  size_t bytes_ = 0;
  bool is_full_ = false;
  std::map<uint64_t, Reader> readers_;  // only while there is no item
  uint64_t count_ = 0;
  std::optional<Status> end_;
};

}  // namespace kvd::embed
