#include "net/client/http_client.h"

#include <netinet/tcp.h>

#include <array>
#include <atomic>
#include <boost/asio/io_context.hpp>
#include <boost/asio/post.hpp>
#include <boost/asio/steady_timer.hpp>
#include <map>
#include <set>
#include <utility>

#include "base/cause.h"
#include "base/strings.h"
#include "net/client/dial.h"
#include "net/http/http_wire.h"
#include "net/io_thread.h"

namespace kvd::net {
namespace asio = boost::asio;
using boost::system::error_code;

namespace {

constexpr base::Nanos kPruneEvery = std::chrono::seconds(2);
// A follower has up to so many requests about leases under way to its leader, and a new connection costs further round
// trips.
constexpr size_t kIdlePerHost = 32;
// The timeout restarts after this many bytes of a request or a response. A trickle does not keep a call alive.
constexpr size_t kProgressBytes = size_t{256} << 10;

}  // namespace

struct HttpClient::Impl : std::enable_shared_from_this<HttpClient::Impl> {
  Impl(asio::io_context& context, IoThread* io_thread, std::shared_ptr<const TlsContext> tls_context,
       std::shared_ptr<Routes> client_routes)
      : io(context),
        thread(io_thread),
        tls(std::move(tls_context)),
        routes(std::move(client_routes)),
        prune_timer(context) {}

  class Exchange;
  struct Idle {
    Socket socket;
    base::Nanos until;
  };

  // `host` is the key of `idle`.
  std::optional<Socket> TakeIdle(const std::string& host);
  void GiveIdle(const std::string& host, Socket socket, base::Nanos limit);
  void Prune(base::Nanos now);
  void ArmPrune();
  void StopOnThread();

  asio::io_context& io;
  IoThread* const thread;  // null if the event loop does not belong to an IoThread
  const std::shared_ptr<const TlsContext> tls;
  const std::shared_ptr<Routes> routes;  // may be null
  base::Clock& clock = base::SystemClock();

  std::atomic<bool> stop_called{false};

  // For the event loop's thread only.
  bool stopped = false;
  std::set<std::shared_ptr<Exchange>> exchanges;
  std::map<std::string, std::vector<Idle>> idle;  // by scheme, host and port
  asio::steady_timer prune_timer;
  bool prune_armed = false;
};

// One call: its requests and their responses.
class HttpClient::Impl::Exchange : public std::enable_shared_from_this<HttpClient::Impl::Exchange> {
 public:
  Exchange(std::shared_ptr<HttpClient::Impl> client, absl::StatusOr<HttpUrl> url,
           absl::Span<const PeerRequest> requests, HttpCallOptions options, HttpClient::AllDone done)
      : client_(std::move(client)),
        url_(std::move(url)),
        method_(requests.front().method),
        requests_(requests.size()),
        options_(options),
        done_(std::move(done)),
        timer_(client_->io) {
    if (!url_.ok()) return;
    if (client_->routes != nullptr) route_ = client_->routes->Choose(*url_);
    if (options.proxy != nullptr) route_.proxy = *options.proxy;
    host_ = base::StrCat(url_->scheme, "://", url_->host, " ", url_->port, url_->socket_path);
    if (route_.proxy) base::StrAppend(&host_, " via ", route_.proxy->url.Authority());
    out_ = Encode(requests.front());
    for (const PeerRequest& further : requests.subspan(1)) out_ += Encode(further);
  }

  void Start() {
    if (client_->stopped) return Finish(absl::CancelledError("the HTTP client is stopped"));
    if (!url_.ok()) return Finish(url_.status());
    client_->exchanges.insert(shared_from_this());
    RestartTimeout();
    if (!options_.own_connection) socket_ = client_->TakeIdle(host_);
    reused_ = socket_.has_value();
    if (reused_) {
      Write();
    } else {
      Connect();
    }
  }

  // `error` is reported unless there is a response.
  void Finish(const absl::Status& error) {
    if (!done_) return;
    HttpClient::AllDone done = std::exchange(done_, nullptr);
    auto self = shared_from_this();
    client_->exchanges.erase(self);
    timer_.cancel();
    if (dial_) dial_->Cancel();
    bool reusable = responses_.size() == requests_ && socket_ && head_.keep_alive && body_.done() &&
                    leftover_.empty() && options_.silence_timeout == base::Nanos(0) &&
                    !options_.own_connection;
    if (reusable && !client_->stopped) {
      client_->GiveIdle(host_, *std::move(socket_), options_.idle_timeout);
      socket_.reset();
    } else if (socket_) {
      error_code ignored;
      socket_->close(ignored);
    }
    absl::StatusOr<std::vector<PeerResponse>> result = std::move(responses_);
    if (result->empty()) result = error;
    if (client_->thread != nullptr) {
      IoThread::Batch batch(*client_->thread);
      done(std::move(result));
    } else {
      done(std::move(result));
    }
  }

 private:
  std::string Encode(const PeerRequest& request) const {
    if (!route_.Forwards(*url_)) return EncodeHttpRequest(request, url_->Authority(), /*keep_alive=*/true);
    PeerRequest forwarded = request;
    route_.Address(*url_, forwarded.path, forwarded.headers);
    return EncodeHttpRequest(forwarded, url_->Authority(), /*keep_alive=*/true);
  }

  void RestartTimeout() {
    if (responses_.empty()) EndAfter(options_.timeout);
  }

  void EndAfter(base::Nanos time) {
    timer_.expires_after(time);
    timer_.async_wait([self = shared_from_this()](error_code ec) {
      if (ec) return;
      const std::string step = self->dial_ ? "dial " + self->url_->HostAndPort() : "HTTP call";
      const absl::Status late = absl::DeadlineExceededError(base::StrCat(step, ": timed out"));
      self->Finish(self->dial_ ? base::kUnreachable.Mark(late) : late);
    });
  }

  void Connect() {
    base::Nanos timeout = std::min(options_.connect_timeout, options_.timeout);
    dial_ = Dial::Start(
        client_->io, *url_, {client_->tls}, timeout,
        [self = shared_from_this()](absl::StatusOr<Socket> socket) {
          self->dial_.reset();
          if (!socket.ok()) return self->Finish(socket.status());
          self->socket_ = *std::move(socket);
          self->Write();
        },
        route_, options_.origin);
  }

  void Write() {
    if (options_.silence_timeout > base::Nanos(0)) {
      LimitUnacknowledged(socket_->base(), options_.silence_timeout);
      SetKeepAlive(socket_->base(), options_.silence_timeout, options_.silence_timeout);
    }
    if (out_.size() > kProgressBytes) {
      // Otherwise the socket takes megabytes at once, and their progress cannot be seen.
      const int unsent = kProgressBytes / 2;
      setsockopt(socket_->base().native_handle(), IPPROTO_TCP, TCP_NOTSENT_LOWAT, &unsent, sizeof unsent);
    }
    WriteFrom(0);
  }

  void WriteFrom(size_t offset) {
    const asio::const_buffer piece = asio::buffer(asio::buffer(out_) + offset, kProgressBytes);
    socket_->AsyncWriteAll(piece,
                           [self = shared_from_this(), end = offset + piece.size()](error_code ec, size_t) {
                             if (!self->done_) return;
                             // A server that refuses a request early closes the connection. Its answer may still have arrived.
                             if (ec && self->reused_) return self->Retry();
                             if (ec || end == self->out_.size()) return self->Read();
                             self->RestartTimeout();
                             self->WriteFrom(end);
                           });
  }

  // Sends the request again on a new connection, because the server had closed the idle one.
  void Retry() {
    reused_ = false;
    error_code ignored;
    socket_->close(ignored);
    socket_.reset();
    Connect();
  }

  void Read() {
    socket_->async_read_some(asio::buffer(buffer_), [self = shared_from_this()](error_code ec, size_t n) {
      if (self->done_) self->OnRead(ec, std::string_view(self->buffer_.data(), n));
    });
  }

  void OnRead(const error_code& ec, std::string_view bytes) {
    if (ec) {
      const bool has_nothing = responses_.empty() && !have_head_ && leftover_.empty();
      if (reused_ && options_.may_arrive_twice && has_nothing) return Retry();
      if (ec == asio::error::eof && have_head_ && body_.EndOfStream()) {
        head_.keep_alive = false;
        responses_.push_back(std::move(response_));
      }
      return Finish(SocketError("HTTP response", ec));
    }
    std::string after_head;
    while (true) {
      if (!have_head_) {
        leftover_.append(bytes);
        absl::StatusOr<bool> head = TakeHead();
        if (!head.ok()) return Finish(head.status());
        if (!*head) return Read();
        after_head = std::exchange(leftover_, {});
        bytes = after_head;
      }
      if (absl::Status taken = TakeBody(&bytes); !taken.ok()) return Finish(taken);
      if (!body_.done()) return Read();
      responses_.push_back(std::exchange(response_, {}));
      if (responses_.size() == requests_) break;
      if (responses_.size() == 1) EndAfter(options_.further_timeout);
      have_head_ = false;
    }
    leftover_.assign(bytes);
    Finish(absl::OkStatus());
  }

  // Skips interim responses (1xx). Returns false if more input is needed.
  absl::StatusOr<bool> TakeHead() {
    while (true) {
      absl::StatusOr<size_t> size = FindHttpHead(leftover_);
      if (!size.ok()) return size.status();
      if (*size == 0) return false;
      absl::StatusOr<HttpHead> head = ParseHttpResponseHead(std::string_view(leftover_).substr(0, *size));
      if (!head.ok()) return head.status();
      leftover_.erase(0, *size);
      if (head->status / 100 == 1) continue;
      if (client_->routes != nullptr) {
        absl::Status reached = route_.CheckResponse(*url_, head->status, head->fields);
        if (!reached.ok()) return reached;
      }
      head_ = *std::move(head);
      have_head_ = true;
      response_.status = head_.status;
      response_.headers = head_.fields;
      body_ = BodyOfResponse(head_, method_);
      return true;
    }
  }

  absl::Status TakeBody(std::string_view* bytes) {
    while (!body_.done()) {
      absl::StatusOr<std::string_view> piece = body_.Next(bytes);
      if (!piece.ok()) return piece.status();
      if (piece->empty()) break;
      if (response_.body.size() + piece->size() > options_.max_body_bytes) {
        return absl::ResourceExhaustedError("HTTP response is too large");
      }
      if (response_.body.size() % kProgressBytes + piece->size() >= kProgressBytes) RestartTimeout();
      response_.body.append(*piece);
    }
    return absl::OkStatus();
  }

  const std::shared_ptr<HttpClient::Impl> client_;
  const absl::StatusOr<HttpUrl> url_;
  const std::string method_;
  const size_t requests_;
  const HttpCallOptions options_;
  HttpClient::AllDone done_;
  asio::steady_timer timer_;
  std::string host_;  // the key of Impl::idle
  Route route_;
  std::string out_;
  std::shared_ptr<Dial> dial_;
  std::optional<Socket> socket_;
  bool reused_ = false;
  std::array<char, 16384> buffer_;
  std::string leftover_;
  bool have_head_ = false;
  HttpHead head_;
  HttpBodyReader body_;
  PeerResponse response_;  // the one that is arriving
  std::vector<PeerResponse> responses_;
};

std::optional<Socket> HttpClient::Impl::TakeIdle(const std::string& host) {
  Prune(clock.Monotonic());
  auto at = idle.find(host);
  if (at == idle.end()) return std::nullopt;
  Socket socket = std::move(at->second.back().socket);
  at->second.pop_back();
  if (at->second.empty()) idle.erase(at);
  return socket;
}

void HttpClient::Impl::GiveIdle(const std::string& host, Socket socket, base::Nanos limit) {
  std::vector<Idle>& sockets = idle[host];
  if (sockets.size() >= kIdlePerHost) sockets.erase(sockets.begin());
  sockets.push_back({std::move(socket), clock.Monotonic() + limit});
  ArmPrune();
}

void HttpClient::Impl::Prune(base::Nanos now) {
  for (auto at = idle.begin(); at != idle.end();) {
    std::erase_if(at->second, [now](const Idle& i) { return i.until <= now; });
    at = at->second.empty() ? idle.erase(at) : std::next(at);
  }
}

void HttpClient::Impl::ArmPrune() {
  if (prune_armed) return;
  prune_armed = true;
  prune_timer.expires_after(kPruneEvery);
  prune_timer.async_wait([weak = weak_from_this()](error_code ec) {
    auto self = weak.lock();
    if (!self || ec) return;
    self->prune_armed = false;
    self->Prune(self->clock.Monotonic());
    if (!self->idle.empty()) self->ArmPrune();
  });
}

void HttpClient::Impl::StopOnThread() {
  stopped = true;
  prune_timer.cancel();
  idle.clear();
  while (!exchanges.empty()) {
    auto exchange = *exchanges.begin();
    exchange->Finish(absl::CancelledError("the HTTP client is stopped"));
  }
}

HttpClient::HttpClient(IoThread& thread, std::shared_ptr<const TlsContext> tls,
                       std::shared_ptr<Routes> routes)
    : impl_(std::make_shared<Impl>(thread.idle_context(), &thread, std::move(tls), std::move(routes))) {}
HttpClient::HttpClient(asio::io_context& io, std::shared_ptr<const TlsContext> tls,
                       std::shared_ptr<Routes> routes)
    : impl_(std::make_shared<Impl>(io, nullptr, std::move(tls), std::move(routes))) {}
HttpClient::~HttpClient() {
  Stop();
}

void HttpClient::Call(std::string_view base_url, const PeerRequest& request, HttpCallOptions options,
                      Done done) {
  CallAll(base_url, {&request, 1}, options,
          [reply = std::move(done)](absl::StatusOr<std::vector<PeerResponse>> responses) mutable {
            if (!responses.ok()) return reply(responses.status());
            reply(std::move(responses->front()));
          });
}

void HttpClient::CallAll(std::string_view base_url, absl::Span<const PeerRequest> requests,
                         HttpCallOptions options, AllDone done) {
  auto exchange =
      std::make_shared<Impl::Exchange>(impl_, ParseHttpUrl(base_url), requests, options, std::move(done));
  if (impl_->thread != nullptr) impl_->thread->Start();
  asio::post(impl_->io, [exchange = std::move(exchange)] { exchange->Start(); });
}

void HttpClient::Stop() {
  if (impl_->stop_called.exchange(true)) return;
  asio::post(impl_->io, [impl = impl_] { impl->StopOnThread(); });
}

}  // namespace kvd::net
