#include "net/http_responder.h"

#include <algorithm>
#include <chrono>
#include <ctime>
#include <utility>

#include "base/check.h"
#include "net/http/http_wire.h"
#include "net/http/request_head.h"
#include "net/http/request_target.h"

namespace kvd::net {
namespace {

std::string HttpDate(base::Clock& clock) {
  auto seconds = static_cast<time_t>(std::chrono::duration_cast<std::chrono::seconds>(clock.Wall()).count());
  tm parts{};
  gmtime_r(&seconds, &parts);
  char text[64];
  size_t n = strftime(text, sizeof text, "%a, %d %b %Y %H:%M:%S GMT", &parts);
  return std::string(text, n);
}

class HttpCallImpl final : public HttpCall {
 public:
  HttpCallImpl(IoThread& thread, HttpRequest request, std::shared_ptr<HttpCallShared> shared,
               std::unique_ptr<HttpSink> sink)
      : thread_(thread), request_(std::move(request)), shared_(std::move(shared)), sink_(std::move(sink)) {}

  ~HttpCallImpl() override {
    State state = state_.load();
    if (state == State::kOpen) {
      HttpResponse response;
      response.status = 503;
      Reply(std::move(response));
    } else if (state == State::kBody) {
      EndBody();
    }
    // The sink must be destroyed on the connection's thread.
    if (!thread_.IsCurrent() && sink_ != nullptr) thread_.Post([sink = std::move(sink_)] {});
  }

  const HttpRequest& request() const override { return request_; }
  base::Executor& executor() const override { return thread_; }
  bool cancelled() const override { return shared_->cancelled.load(std::memory_order_relaxed); }
  void OnCancelled(base::Task task) override {
    if (!cancelled()) shared_->on_cancelled = std::move(task);
  }

  void AddHeader(std::string_view name, std::string_view value) override { added_.emplace_back(name, value); }

  void Reply(HttpResponse response) override {
    Advance(State::kOpen, State::kDone);
    Start(std::move(response), true);
  }

  void StartBody(HttpResponse response) override {
    Advance(State::kOpen, State::kBody);
    Start(std::move(response), false);
  }

  void WriteBody(Message part) override {
    KVD_CHECK(state_.load() == State::kBody, "a body part belongs between StartBody and EndBody");
    shared_->queued += part.size();
    OnThread([part = std::move(part)](HttpSink& sink) mutable { sink.Body(std::move(part)); });
  }

  void EndBody() override {
    Advance(State::kBody, State::kDone);
    OnThread([shared = shared_](HttpSink& sink) {
      shared->Complete();
      sink.End();
    });
  }

  size_t queued_bytes() const override { return shared_->queued.load(std::memory_order_relaxed); }
  void WhenQueuedBelow(size_t bytes, base::Task task) override {
    if (cancelled() || state_.load() == State::kDone) return;
    if (queued_bytes() < bytes) return thread_.Post(std::move(task));
    shared_->below = bytes;
    shared_->when_below = std::move(task);
  }
  size_t WriterShare() const override { return sink_->WriterShare(); }
  std::optional<std::string> RefuseLongAnswer(size_t bytes) const override {
    return sink_->RefuseLongAnswer(bytes);
  }
  bool AskForRoom() override { return sink_->AskForRoom(); }
  void WhenRoom(size_t bytes, base::Task task) override { sink_->WhenRoom(bytes, std::move(task)); }
  void Expect(size_t bytes) override { sink_->Expect(bytes); }
  absl::StatusOr<std::shared_ptr<BodyStream>> AcceptWebSocket(std::string_view protocol) override {
    return sink_->AcceptWebSocket(request_, protocol);
  }

 private:
  enum class State { kOpen, kBody, kDone };

  void Advance(State from, State to) {
    KVD_CHECK(state_.compare_exchange_strong(from, to), "an HTTP call is answered once");
  }

  void Start(HttpResponse response, bool whole) {
    shared_->queued += response.body.size();
    for (auto& header : added_) response.headers.push_back(std::move(header));
    response.headers.emplace_back("Date", HttpDate(thread_.clock()));
    OnThread([shared = shared_, response = std::move(response), whole](HttpSink& sink) mutable {
      if (whole) shared->Complete();
      sink.Head(std::move(response), whole);
    });
  }

  template <typename F>
  void OnThread(F f) {
    if (thread_.IsCurrent()) {
      f(*sink_);
    } else {
      thread_.Post([sink = sink_, f = std::move(f)]() mutable { f(*sink); });
    }
  }

  IoThread& thread_;
  const HttpRequest request_;
  const std::shared_ptr<HttpCallShared> shared_;
  std::shared_ptr<HttpSink> sink_;
  HttpHeaders added_;
  std::atomic<State> state_{State::kOpen};
};

void ReplyPlain(HttpCall& call, int status, std::string text, HttpHeaders headers) {
  HttpResponse response;
  response.status = status;
  response.headers = std::move(headers);
  response.headers.emplace_back("Content-Type", "text/plain; charset=utf-8");
  response.headers.emplace_back("X-Content-Type-Options", "nosniff");
  response.body = Message(std::move(text));
  call.Reply(std::move(response));
}

// In a query a blank is written as '+' or %20.
std::string DecodeQuery(std::string_view text) {
  std::string with_blanks(text);
  std::replace(with_blanks.begin(), with_blanks.end(), '+', ' ');
  std::string decoded;
  PercentDecode(with_blanks, &decoded);
  return decoded;
}

}  // namespace

void HttpCallShared::Sent(size_t bytes, base::Executor& thread) {
  queued -= std::min(bytes, queued.load());
  if (when_below && queued.load() < below) thread.Post(std::exchange(when_below, nullptr));
}

void HttpCallShared::Cancel() {
  cancelled = true;
  when_below = nullptr;
  if (base::Task task = std::exchange(on_cancelled, nullptr)) task();
}

void HttpCallShared::Complete() {
  on_cancelled = nullptr;
  when_below = nullptr;
}

std::string_view HttpRequest::Header(std::string_view name) const {
  for (const auto& [key, value] : headers) {
    if (key == name) return value;
  }
  return {};
}

bool HttpRequest::AsksForWebSocket() const {
  return HasHttpToken(Header("upgrade"), "websocket") && HasHttpToken(Header("connection"), "upgrade");
}

std::vector<std::string> HttpRequest::Query(std::string_view name) const {
  std::vector<std::string> values;
  std::string_view rest = query;
  while (!rest.empty()) {
    size_t end = rest.find('&');
    std::string_view pair = rest.substr(0, end);
    rest = end == std::string_view::npos ? std::string_view() : rest.substr(end + 1);
    size_t equals = pair.find('=');
    if (DecodeQuery(pair.substr(0, equals)) != name) continue;
    values.push_back(equals == std::string_view::npos ? std::string() : DecodeQuery(pair.substr(equals + 1)));
  }
  return values;
}

void DispatchHttp(const Router& router, IoThread& thread, HttpRequest request,
                  std::shared_ptr<HttpCallShared> shared, std::unique_ptr<HttpSink> sink) {
  const std::string sent = request.target;
  const std::optional<RequestTarget> target = SplitRequestTarget(request.method, sent);
  if (target) {
    PercentDecode(target->path, &request.path);
    request.query = target->query;
    if (!target->host.empty()) request.host = target->host;
  }
  auto call = std::make_shared<HttpCallImpl>(thread, std::move(request), std::move(shared), std::move(sink));
  const std::string& method = call->request().method;
  if (!target) return ReplyPlain(*call, 400, "400 Bad Request: malformed request target\n", {});
  if (target->path == "*") return call->Reply({});
  if (router.http_filter() && router.http_filter()(call)) return;
  if (const std::string clean = CleanPath(target->path); clean != target->path && method != "CONNECT") {
    return ReplyPlain(*call, 307, "Temporary Redirect\n", {{"Location", LocationOf(clean, target->query)}});
  }
  Router::HttpMatch match = router.FindHttp(method, RouteOfPath(target->path));
  if (match.handler != nullptr) {
    (*match.handler)(std::move(call));
  } else if (!match.allow.empty()) {
    ReplyPlain(*call, 405, "Method Not Allowed\n", {{"Allow", match.allow}});
  } else {
    ReplyPlain(*call, 404, "404 page not found\n", {});
  }
}

}  // namespace kvd::net
