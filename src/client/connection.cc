#include "client/connection.h"

#include <future>
#include <optional>

namespace kvd::embed {
namespace {

// Of a call, after errors that say that it has had no effect.
constexpr int kMostRepeats = 2;

class NoTransport final : public Transport {
 public:
  void Unary(Request, Reply) override {}
  std::unique_ptr<Stream> Open(StreamRequest, StreamEvents) override { return nullptr; }
};

}  // namespace

Connection::Connection(const MakeTransport& make_transport, std::string user, std::string password)
    : transport_(make_transport(loop_, waits_)),
      login_(std::move(user), std::move(password), *transport_, loop_, waits_) {}

std::shared_ptr<Connection> Connection::OrUnimplemented(std::shared_ptr<Connection> connection) {
  if (connection != nullptr) return connection;
  auto none = std::make_shared<Connection>(
      [](base::Executor&, Waits&) { return std::make_unique<NoTransport>(); }, "", "");
  none->Close(
      {Code::kUnimplemented, "this function needs a client of libkvd, not a class derived from kvd::Client"});
  none->Release();
  return none;
}

void Connection::Call(Method method, std::string message, Limit limit, Reply reply) {
  Call({method, std::make_shared<const std::string>(std::move(message)), std::move(limit)}, std::move(reply));
}

void Connection::Call(Request request, Reply reply) {
  // Begin may have reported this error already, while the transport still takes calls.
  if (Status why = closed(); !why.ok()) return reply(std::move(why), "");
  Send(std::move(request), 0, std::move(reply));
}

void Connection::Send(Request request, int repeats, Reply reply) {
  if (std::optional<std::string> token = login_.Known()) {
    request.token = *std::move(token);
    return SendWithToken(std::move(request), repeats, std::move(reply));
  }
  loop_.Post([this, request, repeats, shared = std::make_shared<Reply>(std::move(reply))] {
    login_.WithToken(
        request.limit, request.endpoint, [this, request, repeats, shared](const Result<std::string>& token) {
          if (!token.ok()) return (*shared)(token.status(), "");
          SendWithToken(
              {request.method, request.message, request.limit, *token, request.endpoint, request.flag},
              repeats, std::move(*shared));
        });
  });
}

void Connection::SendWithToken(Request request, int repeats, Reply reply) {
  const bool is_read = request.method.kind != Method::Kind::kWrite;
  if (repeats == kMostRepeats || !(is_read || login_.has_user()))
    return transport_->Unary(std::move(request), std::move(reply));
  Reply checked = [this, request, repeats, is_read, done = std::move(reply)](Status status,
                                                                             std::string response) mutable {
    const bool again = login_.Expires(request.token, status) ||
                       (is_read && !status.ok() && ErrorOf(status) == Error::kLeaderChanged);
    if (!again) return done(std::move(status), std::move(response));
    loop_.Post([this, request, repeats, next = std::move(done)]() mutable {
      Send(request, repeats + 1, std::move(next));
    });
  };
  transport_->Unary(std::move(request), std::move(checked));
}

Status Connection::Explain(const Status& why, const Status& last_attempt) const {
  if (why.code() != Code::kDeadlineExceeded) return why;
  // A member that refuses has been reached, also if the client is turning to the next one just now.
  if (IsRefusal(last_attempt)) return last_attempt;
  if (Status reachability = transport_->Reachability(""); !reachability.ok()) return reachability;
  return last_attempt.ok() ? why : last_attempt;
}

void Connection::Close(const Status& why) {
  std::call_once(closing_, [this, &why] {
    closed_ = why;
    is_closed_.store(true, std::memory_order_release);
    transport_->Refuse(why);
    loop_.Post([this] { waits_.Close(closed_); });
    // The tasks of the first round end the calls and streams. In the next two the member learns of that, also
    // of streams that were just being opened.
    for (int round = 0; round < 3; ++round) {
      std::promise<void> idle;
      loop_.Post([&idle] { idle.set_value(); });
      idle.get_future().wait();
    }
    loop_.Stop();
    transport_->Stop();
    files_->Close();
  });
}

LoginStream::LoginStream(Connection& connection, StreamRequest request, StreamEvents events)
    : connection_(connection), request_(std::move(request)), events_(std::move(events)) {
  // In a task, because no event may come before the constructor has returned.
  connection.loop().Post([this, &connection, limit = Limit{.stop = stop_.get_token(), .one_round = true}] {
    if (limit.stop.stop_requested() || !connection.closed().ok()) return;
    connection.login().WithToken(limit, request_.endpoint, [this, limit](const Result<std::string>& token) {
      if (!limit.stop.stop_requested()) OnToken(token);
    });
  });
}

void LoginStream::OnToken(const Result<std::string>& token) {
  const StreamEvents events = std::move(events_);
  if (!token.ok()) return events.on_end(token.status());
  request_.token = *token;
  const auto on_end = [this, report = events.on_end](const Status& why) {
    report(LoginExpires(why) ? Status(Code::kUnavailable, why.message()) : why);
  };
  inner_ = connection_.transport().Open(request_, {events.on_message, on_end});
  inner_->SetPaused(paused_);
}

void LoginStream::SetPaused(bool paused) {
  paused_ = paused;
  if (inner_ != nullptr) inner_->SetPaused(paused);
}

void LoginStream::AvoidMember() {
  if (inner_ != nullptr) inner_->AvoidMember();
}

}  // namespace kvd::embed
