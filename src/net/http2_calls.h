// What streaming and HTTP handlers get for an HTTP/2 stream. Each object forwards to the stream, and holds a reference
// to it.
//
// Threads: as StreamCall and HttpSink.
#pragma once

#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <utility>

#include "net/http2_stream.h"

namespace kvd::net {

class GrpcStreamCall final : public StreamCall {
 public:
  explicit GrpcStreamCall(Http2Stream* stream) : stream_(stream) {}
  std::string_view method() const override { return stream_->method(); }
  std::optional<std::string_view> metadata(std::string_view key) const override {
    return stream_->metadata(key);
  }
  base::Nanos deadline() const override { return stream_->deadline(); }
  std::string_view peer() const override { return stream_->peer(); }
  std::string_view certificate_name() const override { return stream_->certificate_name(); }
  bool cancelled() const override { return stream_->cancelled(); }
  std::optional<std::string> RefuseLongAnswer(size_t bytes) const override {
    return stream_->RefuseLongAnswer(bytes);
  }
  base::Executor& executor() const override { return stream_->executor(); }
  std::string* note() const override { return stream_->note(); }
  void Write(Message message) override {
    const size_t size = message.size() + kGrpcPrefixBytes;
    stream_->Write({std::move(message), nullptr, size});
  }
  void WriteFramed(Message messages) override {
    const size_t size = messages.size();
    stream_->Write({std::move(messages), nullptr, size});
  }
  void WriteFrom(size_t size, std::unique_ptr<MessageSource> source) override {
    stream_->Write({Message(), std::move(source), size});
  }
  void Finish(StatusCode code, std::string message) override { stream_->Finish(code, std::move(message)); }
  size_t queued_bytes() const override { return stream_->queued_bytes(); }
  bool PauseForMemory() override { return stream_->PauseForMemory(); }
  void Reserve(size_t bytes, base::Task task) override { stream_->Reserve(bytes, std::move(task)); }
  void PauseReading() override { stream_->PauseReading(); }
  void ResumeReading() override { stream_->ResumeReading(); }

 private:
  Http2Stream::Ref stream_;
};

class Http2Sink final : public HttpSink {
 public:
  explicit Http2Sink(Http2Stream* stream) : stream_(stream) {}
  void Head(HttpResponse response, bool whole) override { stream_->HttpHead(std::move(response), whole); }
  void Body(Message part) override { stream_->HttpBody(std::move(part)); }
  void End() override { stream_->HttpEnd(); }
  size_t WriterShare() const override { return stream_->WriterShare(); }
  std::optional<std::string> RefuseLongAnswer(size_t bytes) const override {
    return stream_->RefuseLongAnswer(bytes);
  }
  bool AskForRoom() override { return stream_->AskForRoom(); }
  void WhenRoom(size_t bytes, base::Task task) override { stream_->WhenRoom(bytes, std::move(task)); }
  void Expect(size_t bytes) override { stream_->Expect(bytes); }

 private:
  Http2Stream::Ref stream_;
};

}  // namespace kvd::net
