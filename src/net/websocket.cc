#include "net/websocket.h"

#include <algorithm>
#include <array>
#include <boost/beast/core/buffers_prefix.hpp>
#include <boost/beast/core/role.hpp>
#include <boost/beast/http/empty_body.hpp>
#include <boost/beast/websocket/stream.hpp>
#include <utility>

#include "absl/functional/any_invocable.h"
#include "net/io_thread.h"

namespace kvd::net {
namespace {

namespace beast = boost::beast;

// etcd sends each message as one frame, and some of its clients do not join fragments. A frame begins with its length,
// so it has to be in memory. This one holds a watch response of 4 MiB as JSON.
constexpr size_t kLongestFrame = size_t{8} << 20;
// Beast throws for a long header. No valid value of the handshake comes close.
constexpr size_t kLongestHandshakeValue = 1024;

// What Beast takes for a socket. Writes succeed at once, so frames never interleave. Beast demands the names.
class HostSocket {
 public:
  using executor_type = boost::asio::io_context::executor_type;

  HostSocket(IoThread& thread, WebSocket::Host& host) : thread_(thread), host_(host) {}
  executor_type get_executor() noexcept { return thread_.context().get_executor(); }

  template <typename Buffers>
  size_t write_some(const Buffers& buffers) {
    const size_t size = boost::asio::buffer_size(buffers);
    output_.resize(output_.size() + size);
    return boost::asio::buffer_copy(boost::asio::buffer(output_) + (output_.size() - size), buffers);
  }
  template <typename Buffers>
  size_t write_some(const Buffers& buffers, beast::error_code& error) {
    error = {};
    return write_some(buffers);
  }
  template <typename Buffers, typename Handler>
  void async_write_some(const Buffers& buffers, Handler&& done) {
    const size_t size = write_some(buffers);
    Flush();
    Complete(std::forward<Handler>(done), size);
  }

  // Only a close reads without a handler. It does not wait for the client's response.
  template <typename Buffers>
  size_t read_some(const Buffers& /*buffers*/) {
    return 0;
  }
  template <typename Buffers>
  size_t read_some(const Buffers& /*buffers*/, beast::error_code& error) {
    error = boost::asio::error::eof;
    return 0;
  }
  template <typename Buffers, typename Handler>
  void async_read_some(const Buffers& buffers, Handler&& done) {
    const boost::asio::mutable_buffer first = beast::buffers_front(buffers);
    read_to_ = {static_cast<char*>(first.data()), first.size()};
    on_read_ = std::forward<Handler>(done);
    TryRead();
  }

  friend void beast_close_socket(HostSocket& /*socket*/) {}
  friend void teardown(beast::role_type /*role*/, HostSocket& /*socket*/, beast::error_code& error) {
    error = {};
  }
  template <typename Handler>
  friend void async_teardown(beast::role_type /*role*/, HostSocket& socket, Handler&& done) {
    socket.thread_.Post([done = std::forward<Handler>(done)]() mutable { done(beast::error_code()); });
  }

  void TryRead() {
    if (on_read_ == nullptr) return;
    const size_t size = host_.TakeSocketInput(read_to_);
    if (size > 0 || read_to_.empty()) Complete(std::exchange(on_read_, nullptr), size);
  }
  void Flush() {
    if (!output_.empty()) host_.OnSocketOutput(std::exchange(output_, {}));
  }

 private:
  using Done = absl::AnyInvocable<void(beast::error_code, size_t)>;

  void Complete(Done done, size_t size) {
    thread_.Post([done = std::move(done), size]() mutable { done({}, size); });
  }

  IoThread& thread_;
  WebSocket::Host& host_;
  std::string output_;
  std::span<char> read_to_;
  Done on_read_;
};

class BeastWebSocket final : public WebSocket, public std::enable_shared_from_this<BeastWebSocket> {
 public:
  BeastWebSocket(IoThread& thread, Host& host) : host_(host), stream_(thread, host) {}

  absl::Status Handshake(const HttpRequest& request, std::string_view protocol, uint64_t max_message_bytes) {
    beast::http::request<beast::http::empty_body> upgrade;
    upgrade.method(request.method == "GET" ? beast::http::verb::get : beast::http::verb::post);
    for (const char* name : {"host", "connection", "upgrade", "sec-websocket-key", "sec-websocket-version"}) {
      const std::string value(request.Header(name).substr(0, kLongestHandshakeValue));
      if (!value.empty()) upgrade.set(name, value);
    }
    stream_.set_option(beast::websocket::stream_base::decorator(
        [chosen = std::string(protocol)](beast::websocket::response_type& response) {
          response.set(beast::http::field::server, "kvd");
          if (!chosen.empty()) response.set(beast::http::field::sec_websocket_protocol, chosen);
        }));
    stream_.auto_fragment(false);
    stream_.read_message_max(max_message_bytes);
    beast::error_code error;
    stream_.accept(upgrade, error);
    if (error) return absl::InvalidArgumentError(error.message());
    stream_.next_layer().Flush();
    return absl::OkStatus();
  }

  void Continue() override {
    if (std::exchange(is_reading_, true)) return stream_.next_layer().TryRead();
    Read();
  }

  void Write(std::string_view text, size_t most_held) override {
    while (!text.empty()) {
      const size_t end = std::min(text.find('\n'), text.size());
      line_.append(text.substr(0, end));
      const bool is_complete = end < text.size();
      if (is_complete || line_.size() >= std::min(kLongestFrame, most_held)) SendLine(is_complete);
      text.remove_prefix(is_complete ? end + 1 : end);
    }
  }

  void Close() override {
    if (!line_.empty() || in_message_) SendLine(/*is_complete=*/true);
    beast::error_code ignored;
    if (stream_.is_open()) stream_.close(beast::websocket::close_code::normal, ignored);
    stream_.next_layer().Flush();
  }

  size_t held_bytes() const override { return line_.size(); }

 private:
  void Read() {
    stream_.async_read_some(boost::asio::buffer(payload_),
                            [weak = weak_from_this()](beast::error_code error, size_t size) {
                              if (const auto self = weak.lock()) self->OnRead(error, size);
                            });
  }

  void OnRead(beast::error_code error, size_t size) {
    if (error) return host_.OnSocketClosed();
    host_.OnSocketText({payload_.data(), size});
    if (stream_.is_message_done()) host_.OnSocketText("\n");
    Read();
  }

  // A write fails only while the WebSocket closes, which the read reports.
  void SendLine(bool is_complete) {
    const std::string frame = std::exchange(line_, {});
    in_message_ = !is_complete;
    beast::error_code ignored;
    if (stream_.is_open()) stream_.write_some(is_complete, boost::asio::buffer(frame), ignored);
    stream_.next_layer().Flush();
  }

  Host& host_;
  std::array<char, 4096> payload_{};
  beast::websocket::stream<HostSocket, /*deflateSupported=*/false> stream_;
  std::string line_;
  bool in_message_ = false;  // fragments of the line have been sent
  bool is_reading_ = false;
};

}  // namespace

absl::StatusOr<std::shared_ptr<WebSocket>> WebSocket::Accept(IoThread& thread, Host& host,
                                                             const HttpRequest& request,
                                                             std::string_view protocol,
                                                             uint64_t max_message_bytes) {
  auto socket = std::make_shared<BeastWebSocket>(thread, host);
  if (absl::Status made = socket->Handshake(request, protocol, max_message_bytes); !made.ok()) return made;
  return socket;
}

}  // namespace kvd::net
