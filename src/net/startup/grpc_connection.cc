#include "net/startup/grpc_connection.h"

#include <array>
#include <boost/asio/io_context.hpp>
#include <boost/asio/steady_timer.hpp>
#include <optional>

#include "base/strings.h"
#include "net/client/dial.h"
#include "net/startup/blocking_loop.h"
#include "net/startup/grpc_session.h"

namespace kvd::net {
namespace asio = boost::asio;
using boost::system::error_code;

struct GrpcConnection::Impl : std::enable_shared_from_this<GrpcConnection::Impl> {
  Impl(BlockingLoop& blocking_loop, const Options& connection_options)
      : loop(blocking_loop), options(connection_options), timer(loop.context()) {}

  absl::Status Open(std::string_view url);
  absl::Status Run(std::string_view method, const Metadata& metadata, std::string_view message,
                   bool is_only_message, base::Nanos timeout,
                   absl::FunctionRef<bool(std::string_view)> on_message);
  void Close();

  void Read();
  void Pump();
  void StartKeepaliveTimer();
  void Break(absl::Status status);

  BlockingLoop& loop;
  const Options options;
  // These two are set once connected.
  std::optional<Socket> socket;
  std::optional<GrpcSession> session;
  asio::steady_timer timer;
  std::optional<absl::Status> broken;
  std::string status_details;
  std::array<char, 16384> in;
  bool writing = false;
  bool received = false;  // bytes have arrived since the timer was started
  bool pinged = false;    // a ping was sent, and nothing has arrived since
};

absl::Status GrpcConnection::Impl::Open(std::string_view text) {
  auto url = ParseHttpUrl(text);
  if (!url.ok()) return url.status();
  std::optional<absl::Status> dialed;
  auto self = shared_from_this();
  const Route route = options.routes != nullptr ? options.routes->Choose(*url) : Route();
  auto dial = Dial::Start(
      loop.context(), *url, {options.tls, TlsSession::Protocols::kHttp2}, options.dial_timeout,
      [self, &dialed](absl::StatusOr<Socket> connected) {
        dialed = connected.status();
        if (connected.ok()) self->socket = *std::move(connected);
      },
      route);
  // The dial has its own time limits.
  absl::Status run = loop.RunUntil([&dialed] { return dialed.has_value(); }, std::chrono::hours(1));
  dial->Cancel();
  if (run.ok()) run = *dialed;
  if (!run.ok()) return absl::Status(run.code(), base::StrCat(text, ": ", run.message()));
  session.emplace(GrpcSession::Options{url->scheme, url->Authority(), options.max_message_bytes});
  Read();
  Pump();
  return absl::OkStatus();
}

void GrpcConnection::Impl::Read() {
  socket->async_read_some(asio::buffer(in), [self = shared_from_this()](error_code ec, size_t n) {
    if (self->broken) return;
    if (ec) return self->Break(SocketError("connection lost", ec));
    self->received = true;
    self->pinged = false;
    if (absl::Status taken = self->session->Receive({self->in.data(), n}); !taken.ok())
      return self->Break(taken);
    self->Pump();
    if (!self->broken) self->Read();
  });
}

void GrpcConnection::Impl::Pump() {
  if (writing || broken) return;
  const std::string_view out = session->Output();
  if (out.empty()) return;
  writing = true;
  socket->AsyncWriteAll(asio::buffer(out),
                        [self = shared_from_this(), size = out.size()](error_code ec, size_t) {
                          self->writing = false;
                          if (self->broken) return;
                          if (ec) return self->Break(SocketError("connection lost", ec));
                          self->session->Sent(size);
                          self->Pump();
                        });
}

void GrpcConnection::Impl::StartKeepaliveTimer() {
  received = false;
  timer.expires_after(pinged ? options.keepalive_timeout : options.keepalive_time);
  timer.async_wait([self = shared_from_this()](error_code ec) {
    if (ec || self->broken || !self->session->has_calls()) return;
    if (!self->received && self->pinged) {
      return self->Break(absl::UnavailableError("keepalive ping failed to receive ACK within timeout"));
    }
    if (!self->received) {
      self->pinged = true;
      self->session->Ping();
      self->Pump();
    }
    self->StartKeepaliveTimer();
  });
}

void GrpcConnection::Impl::Break(absl::Status status) {
  if (!broken) broken = status;
  session->Lose(status);
}

void GrpcConnection::Impl::Close() {
  if (!broken) broken = absl::CancelledError("closed");
  timer.cancel();
  error_code ignored;
  if (socket) socket->close(ignored);
}

absl::Status GrpcConnection::Impl::Run(std::string_view method, const Metadata& metadata,
                                       std::string_view message, bool is_only_message, base::Nanos timeout,
                                       absl::FunctionRef<bool(std::string_view)> on_message) {
  status_details.clear();
  if (broken) return *broken;
  if (!session->takes_calls()) return absl::UnavailableError("the server closes the connection");
  std::optional<absl::Status> result;
  const std::vector<GrpcSession::Field> fields(metadata.begin(), metadata.end());
  const auto take = [&](const std::string& response) {
    if (!result && !on_message(response)) result = absl::OkStatus();
  };
  const auto finish = [&](GrpcSession::End end) {
    if (!result) result = std::move(end.status);
    status_details = std::move(end.details);
  };
  const int32_t id = session->Begin(method, fields, message, is_only_message, {take, finish});
  Pump();
  pinged = false;
  StartKeepaliveTimer();
  const absl::Status run = loop.RunUntil([&result] { return result.has_value(); }, timeout);
  timer.cancel();
  session->Cancel(id);
  Pump();
  return run.ok() ? *result : run;
}

GrpcConnection::GrpcConnection(std::shared_ptr<Impl> impl) : impl_(std::move(impl)) {}
GrpcConnection::~GrpcConnection() {
  impl_->Close();
}

absl::StatusOr<std::unique_ptr<GrpcConnection>> GrpcConnection::Connect(BlockingLoop& loop,
                                                                        std::string_view url,
                                                                        const Options& options) {
  auto impl = std::make_shared<Impl>(loop, options);
  if (absl::Status opened = impl->Open(url); !opened.ok()) return opened;
  return std::unique_ptr<GrpcConnection>(new GrpcConnection(std::move(impl)));
}

const std::string& GrpcConnection::status_details() const {
  return impl_->status_details;
}

bool GrpcConnection::IsOpen() {
  impl_->loop.context().restart();
  impl_->loop.context().poll();
  return !impl_->broken && impl_->session->takes_calls();
}

absl::StatusOr<std::string> GrpcConnection::Unary(std::string_view method, const Metadata& metadata,
                                                  std::string_view message, base::Nanos timeout) {
  std::optional<std::string> answer;
  auto take = [&answer](std::string_view bytes) {
    answer = std::string(bytes);
    return true;
  };
  absl::Status status = impl_->Run(method, metadata, message, /*is_only_message=*/true, timeout, take);
  if (!status.ok()) return status;
  if (!answer) return absl::InternalError("the server responded without a message");
  return *std::move(answer);
}

absl::Status GrpcConnection::Stream(std::string_view method, const Metadata& metadata,
                                    std::string_view message, base::Nanos timeout,
                                    absl::FunctionRef<bool(std::string_view)> on_message) {
  return impl_->Run(method, metadata, message, /*is_only_message=*/false, timeout, on_message);
}

}  // namespace kvd::net
