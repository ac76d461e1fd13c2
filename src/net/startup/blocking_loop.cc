#include "net/startup/blocking_loop.h"

#include <unistd.h>

#include <boost/asio/io_context.hpp>
#include <boost/asio/posix/stream_descriptor.hpp>
#include <boost/asio/post.hpp>
#include <boost/asio/steady_timer.hpp>
#include <optional>
#include <utility>

namespace kvd::net {
namespace asio = boost::asio;
using boost::system::error_code;

struct BlockingLoop::Impl {
  asio::io_context io{1};
  asio::posix::stream_descriptor interrupt{io};
  bool interrupted = false;
};

BlockingLoop::BlockingLoop(int interrupt_fd) : impl_(std::make_unique<Impl>()) {
  if (interrupt_fd < 0) return;
  error_code error;
  impl_->interrupt.assign(::dup(interrupt_fd), error);
  if (error) return;  // Calls cannot be interrupted then, but they still have their time limits.
  impl_->interrupt.async_wait(asio::posix::stream_descriptor::wait_read, [impl = impl_.get()](error_code ec) {
    if (!ec) impl->interrupted = true;
  });
}

BlockingLoop::~BlockingLoop() = default;

asio::io_context& BlockingLoop::context() {
  return impl_->io;
}

absl::Status BlockingLoop::RunUntil(absl::FunctionRef<bool()> done, base::Nanos timeout) {
  bool late = false;
  asio::steady_timer timer(impl_->io);
  timer.expires_after(timeout);
  timer.async_wait([&late](error_code ec) { late = !ec; });
  impl_->io.restart();
  while (!done() && !late && !impl_->interrupted) impl_->io.run_one();
  if (!late) {
    // Wait until the timer's handler has run, because it refers to local variables.
    timer.cancel();
    bool settled = false;
    asio::post(impl_->io, [&settled] { settled = true; });
    while (!settled) impl_->io.run_one();
  }
  if (done()) return absl::OkStatus();
  return impl_->interrupted ? absl::CancelledError("interrupted") : absl::DeadlineExceededError("timed out");
}

absl::Status BlockingLoop::Pause(base::Nanos time) {
  absl::Status status = RunUntil([] { return false; }, time);
  return absl::IsDeadlineExceeded(status) ? absl::OkStatus() : status;
}

absl::StatusOr<PeerResponse> BlockingLoop::Http(std::string_view base_url, const PeerRequest& request,
                                                HttpCallOptions options,
                                                std::shared_ptr<const TlsContext> tls,
                                                const std::shared_ptr<Routes>& routes) {
  return BlockingHttpClient(*this, std::move(tls), routes).Call(base_url, request, options);
}

BlockingHttpClient::BlockingHttpClient(BlockingLoop& loop, std::shared_ptr<const TlsContext> tls,
                                       std::shared_ptr<Routes> routes)
    : loop_(loop), client_(loop.context(), std::move(tls), std::move(routes)) {}

BlockingHttpClient::~BlockingHttpClient() {
  client_.Stop();
  // The client stops in a handler of the event loop. RunUntil runs the handlers that were posted before it.
  loop_.RunUntil([] { return true; }, std::chrono::hours(1)).IgnoreError();
}

absl::StatusOr<PeerResponse> BlockingHttpClient::Call(std::string_view base_url, const PeerRequest& request,
                                                      HttpCallOptions options) {
  // Shared, because an interrupted call ends after this function has returned.
  const auto result = std::make_shared<std::optional<absl::StatusOr<PeerResponse>>>();
  client_.Call(base_url, request, options,
               [result](absl::StatusOr<PeerResponse> response) { *result = std::move(response); });
  // The client has the timeout, which progress restarts.
  absl::Status run = loop_.RunUntil([&result] { return result->has_value(); }, base::Nanos::max());
  if (!run.ok()) return run;
  return *std::move(*result);
}

}  // namespace kvd::net
