// An HTTP request without a socket, whose client takes as much of the response as the test allows.
//
// Thread-compatible: for executors that share one thread.
#pragma once

#include <algorithm>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <utility>

#include "base/executor.h"
#include "net/http_call.h"

namespace kvd::server {

class FakeHttpCall final : public net::HttpCall {
 public:
  FakeHttpCall(std::string path, std::string body, base::Executor& io, net::HttpHeaders headers = {})
      : io_(io) {
    request_.method = "POST";
    request_.path = std::move(path);
    request_.body = std::move(body);
    request_.headers = std::move(headers);
    request_.peer = "127.0.0.1:1";
    request_.received = io.clock().Monotonic();
  }

  // The client takes up to `bytes` more. Without a call of this function it takes everything at once.
  void Take(size_t bytes) {
    limited_ = true;
    queued_ -= std::min(bytes, queued_);
    if (when_below_ && queued_ < below_) io_.Post(std::exchange(when_below_, nullptr));
  }
  void Leave() {
    cancelled_ = true;
    when_below_ = nullptr;
    if (base::Task task = std::exchange(on_cancelled_, nullptr)) io_.Post(std::move(task));
  }

  bool finished() const { return finished_; }
  size_t expected_bytes() const { return expected_bytes_; }
  int status() const { return status_; }  // 0 until the response begins
  const std::string& body() const { return body_; }
  std::string_view Header(std::string_view name) const {
    for (const auto& [key, value] : headers_) {
      if (key == name) return value;
    }
    return {};
  }

  const net::HttpRequest& request() const override { return request_; }
  base::Executor& executor() const override { return io_; }
  bool cancelled() const override { return cancelled_; }
  void OnCancelled(base::Task task) override {
    if (!cancelled_) on_cancelled_ = std::move(task);
  }
  void AddHeader(std::string_view, std::string_view) override {}
  void Reply(net::HttpResponse response) override {
    StartBody(std::move(response));
    EndBody();
  }
  void StartBody(net::HttpResponse response) override {
    status_ = response.status;
    headers_ = std::move(response.headers);
    WriteBody(std::move(response.body));
  }
  void WriteBody(net::Message part) override {
    body_ += part.Join();
    if (limited_) queued_ += part.size();
  }
  void EndBody() override {
    finished_ = true;
    on_cancelled_ = nullptr;
    when_below_ = nullptr;
  }
  size_t queued_bytes() const override { return queued_; }
  void WhenQueuedBelow(size_t bytes, base::Task task) override {
    if (cancelled_ || finished_) return;
    if (queued_ < bytes) return io_.Post(std::move(task));
    below_ = bytes;
    when_below_ = std::move(task);
  }
  bool AskForRoom() override { return true; }
  void WhenRoom(size_t, base::Task task) override { io_.Post(std::move(task)); }
  void Expect(size_t bytes) override { expected_bytes_ = bytes; }
  std::optional<std::string> RefuseLongAnswer(size_t) const override {
    return memory_is_short ? std::optional<std::string>("no memory") : std::nullopt;
  }

  bool memory_is_short = false;

 private:
  net::HttpRequest request_;
  base::Executor& io_;
  bool limited_ = false;
  size_t queued_ = 0;
  size_t expected_bytes_ = 0;
  size_t below_ = 0;
  base::Task when_below_;
  base::Task on_cancelled_;
  bool cancelled_ = false;
  bool finished_ = false;
  int status_ = 0;
  net::HttpHeaders headers_;
  std::string body_;
};

}  // namespace kvd::server
