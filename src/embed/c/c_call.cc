#include "embed/c/c_call.h"

#include <sys/eventfd.h>
#include <unistd.h>

#include <algorithm>
#include <deque>
#include <string>

#include "embed/c/c_handles.h"

namespace kvd::embed {

// The tags of a kvd_queue. The calls that are under way share it, so its descriptor outlives them.
class CTagQueue {
 public:
  explicit CTagQueue(int fd) : fd_(fd) {}
  ~CTagQueue() { close(fd_); }
  int fd() const { return fd_; }

  void Add(uint64_t tag) {
    const std::lock_guard lock(mutex_);
    if (tags_.empty()) eventfd_write(fd_, 1);
    tags_.push_back(tag);
  }
  size_t Take(uint64_t* tags, size_t capacity) {
    const std::lock_guard lock(mutex_);
    size_t count = 0;
    for (; count < capacity && !tags_.empty(); tags_.pop_front()) tags[count++] = tags_.front();
    if (eventfd_t ignored = 0; tags_.empty()) eventfd_read(fd_, &ignored);
    return count;
  }

 private:
  const int fd_;
  std::mutex mutex_;
  std::deque<uint64_t> tags_;
};

namespace {

thread_local std::string last_error;

void NotifyOf(kvd_call* call, std::function<void()> listener) {
  // The listener may free the call at any time from here on.
  const std::shared_ptr<CEnding> ending = call->ending;
  const std::unique_ptr<CSource> source = std::move(call->source);
  if (source != nullptr && !source->Fetch(std::chrono::milliseconds(0), *ending)) source->Forward(ending);
  ending->Notify(std::move(listener));
}

template <typename Handle, typename Object>
Handle* TakeObject(kvd_call* call) {
  kvd_call_wait(call, KVD_FOREVER);
  auto* object = std::get_if<std::unique_ptr<Object>>(&call->ending->object);
  return object != nullptr && *object != nullptr ? new Handle{std::move(*object)} : nullptr;
}

}  // namespace

int ReportToC(const Status& status) {
  last_error = status.message();
  return static_cast<int>(status.code());
}

CEnding::~CEnding() {
  const auto* session = std::get_if<std::unique_ptr<Session>>(&object);
  if (resumes_lease && session != nullptr && *session != nullptr) (*session)->Detach();
}

void CEnding::Finish(Status result) {
  status_ = std::move(result);
  failure = {static_cast<int>(status_.code()), status_.message().c_str(), status_.outcome_unknown(),
             status_.is_compacted(), status_.compact_revision()};
  std::vector<std::function<void()>> listeners;
  {
    const std::lock_guard lock(mutex_);
    has_ended_ = true;
    listeners.swap(listeners_);
  }
  changed_.notify_all();
  for (const auto& listener : listeners) listener();
}

bool CEnding::Wait(std::chrono::milliseconds time) {
  constexpr std::chrono::milliseconds kLongest =
      std::chrono::hours(24 * 365 * 100);  // more overflows the clock
  std::unique_lock lock(mutex_);
  return has_ended_ || changed_.wait_for(lock, std::min(time, kLongest), [this] { return has_ended_; });
}

void CEnding::Notify(std::function<void()> listener) {
  {
    const std::lock_guard lock(mutex_);
    if (!has_ended_) return listeners_.push_back(std::move(listener));
  }
  listener();
}

}  // namespace kvd::embed

using kvd::embed::TakeObject;

struct kvd_queue {
  std::shared_ptr<kvd::embed::CTagQueue> tags;
};

const char* kvd_error(void) {
  return kvd::embed::last_error.c_str();
}

int kvd_call_wait(kvd_call* call, int64_t wait_ms) {
  std::chrono::milliseconds time = kvd::embed::TimeoutFromC(wait_ms);
  if (call->source != nullptr) {
    if (call->awaitable != nullptr && wait_ms > 0) {
      const kvd::embed::Limit limit{kvd::embed::After(time)};
      call->awaitable->Await(limit.deadline);
      time = std::max(limit.Rest().timeout, std::chrono::milliseconds(0));
    }
    if (!call->source->Fetch(time, *call->ending)) return KVD_PENDING;
    call->source = nullptr;
  }
  return call->ending->Wait(time) ? call->ending->failure.code : KVD_PENDING;
}

const kvd_response* kvd_call_response(kvd_call* call) {
  return kvd_call_wait(call, KVD_FOREVER) == KVD_OK ? &call->ending->response.view() : nullptr;
}

const kvd_failure* kvd_call_failure(kvd_call* call) {
  return kvd_call_wait(call, KVD_FOREVER) == KVD_OK ? nullptr : &call->ending->failure;
}

void kvd_call_cancel(kvd_call* call) {
  // A copy: the stop may run a callback that frees the call.
  std::stop_source(call->stop).request_stop();
}

void kvd_call_notify(kvd_call* call, void (*done)(void* context), void* context) {
  if (done == nullptr) return kvd::embed::NotifyOf(call, [] {});
  kvd::embed::NotifyOf(call,
                       kvd::embed::WithCallersSignals(std::function([done, context] { done(context); })));
}

void kvd_call_free(kvd_call* call) {
  const std::unique_ptr<kvd_call> freed(call);
  if (call == nullptr) return;
  call->stop.request_stop();
  // A result that wins against the stop may be a lock or a member. Their destructors wait, which a callback may do.
  if (call->source != nullptr) call->source->Forward(call->ending);
}

int kvd_call_finish(kvd_call* call) {
  const int code = kvd_call_wait(call, KVD_FOREVER);
  const kvd::Status status(static_cast<kvd::Code>(code), call->ending->failure.message);
  kvd_call_free(call);
  return kvd::embed::ReportToC(status);
}

kvd_member* kvd_take_member(kvd_call* call) {
  return TakeObject<kvd_member, kvd::Member>(call);
}

kvd_watcher* kvd_take_watcher(kvd_call* call) {
  return TakeObject<kvd_watcher, kvd::Watcher>(call);
}

kvd_mirror* kvd_take_mirror(kvd_call* call) {
  return TakeObject<kvd_mirror, kvd::Mirror>(call);
}

kvd_session* kvd_take_session(kvd_call* call) {
  return TakeObject<kvd_session, kvd::Session>(call);
}

kvd_claim* kvd_take_claim(kvd_call* call) {
  return TakeObject<kvd_claim, kvd::Claim>(call);
}

kvd_observer* kvd_take_observer(kvd_call* call) {
  return TakeObject<kvd_observer, kvd::Observer>(call);
}

kvd_queue* kvd_queue_new(void) {
  const int fd = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);
  return fd < 0 ? nullptr : new kvd_queue{std::make_shared<kvd::embed::CTagQueue>(fd)};
}

int kvd_queue_fd(const kvd_queue* queue) {
  return queue->tags->fd();
}

void kvd_queue_add(kvd_queue* queue, kvd_call* call, uint64_t tag) {
  kvd::embed::NotifyOf(call, [tags = queue->tags, tag] { tags->Add(tag); });
}

size_t kvd_queue_take(kvd_queue* queue, uint64_t* tags, size_t capacity) {
  return queue->tags->Take(tags, capacity);
}

void kvd_queue_free(kvd_queue* queue) {
  delete queue;
}
