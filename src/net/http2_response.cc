#include "net/http2_response.h"

#include <algorithm>
#include <array>
#include <utility>

#include "absl/strings/ascii.h"
#include "base/check.h"
#include "net/grpc_wire.h"
#include "net/http2_session.h"

namespace kvd::net {
namespace {

// A MessageSource produces this part of the connection's output at a time, usually 32 KiB. That should still be in the
// processor's cache when it is sent.
constexpr size_t kPullsForOutput = 8;

constexpr uint8_t kNoCopy = NGHTTP2_NV_FLAG_NO_COPY_NAME | NGHTTP2_NV_FLAG_NO_COPY_VALUE;

nghttp2_nv Nv(std::string_view name, std::string_view value, uint8_t flags) {
  return {reinterpret_cast<uint8_t*>(const_cast<char*>(name.data())),
          reinterpret_cast<uint8_t*>(const_cast<char*>(value.data())), name.size(), value.size(), flags};
}

const char* CodeText(StatusCode code) {
  static constexpr std::array<const char*, 17> kTexts = {"0", "1",  "2",  "3",  "4",  "5",  "6",  "7", "8",
                                                         "9", "10", "11", "12", "13", "14", "15", "16"};
  return kTexts[static_cast<size_t>(code)];
}

}  // namespace

void Http2Response::Open(Http2Session& session, int32_t stream_id, nghttp2_data_provider provider) {
  session_ = &session;
  id_ = stream_id;
  provider_ = provider;
}

void Http2Response::Detach() {
  out_.Clear();
  state_.to_make.clear();
  state_.to_make_bytes = state_.shared_bytes = state_.expected_bytes = 0;
  Recount();
  session_ = nullptr;
}

size_t Http2Response::Reset() {
  // An assignment would keep the buffers of the strings, which the result does not count.
  std::exchange(state_, {});
  out_.Clear();
  return out_.capacity();
}

void Http2Response::Expect(size_t bytes) {
  if (session_ == nullptr || state_.finishing) return;
  state_.expected_bytes = bytes;
  Recount();
}

// Tells the session what has changed.
void Http2Response::Recount() {
  const auto change = [](size_t& known, size_t now) {
    return static_cast<ptrdiff_t>(now - std::exchange(known, now));
  };
  const size_t waiting = out_.size() + (state_.lacks_memory ? 0 : state_.to_make_bytes);
  const size_t counted = std::max(out_.size(), state_.expected_bytes);
  const size_t pinned = out_.pinned_bytes() + state_.to_make_bytes - state_.shared_bytes;
  if (state_.counts_by_size && counted > state_.counted_bytes) CountBySize(SizeClassOf(counted));
  session_->AddOutput(state_.size_class, {.counted = change(state_.counted_bytes, counted),
                                          .waiting = change(state_.waiting_bytes, waiting),
                                          .pinned = change(state_.pinned_bytes, pinned)});
}

void Http2Response::SetFinishing() {
  state_.finishing = true;
  if (std::exchange(state_.expected_bytes, 0) != 0) Recount();
}

void Http2Response::CountBySize(SizeClass at_least) {
  state_.counts_by_size = true;
  if (at_least > state_.size_class) SetSizeClass(at_least);
}

void Http2Response::SetSizeClass(SizeClass size) {
  const auto bytes = static_cast<ptrdiff_t>(state_.counted_bytes);
  session_->unsent().Add(std::exchange(state_.size_class, size), -bytes);
  session_->unsent().Add(size, bytes);
}

// nghttp2 sends one response after the other, unless they are incremental. Those take turns frame by frame.
void Http2Response::ShareConnection() {
  if (state_.finishing && out_.size() <= kHttp2FrameBytes) return;
  const nghttp2_extpri incremental{.urgency = NGHTTP2_EXTPRI_DEFAULT_URGENCY, .inc = 1};
  nghttp2_session_change_extpri_stream_priority(session_->frames(), id_, &incremental, 1);
}

void Http2Response::Reply(Message message) {
  CountSent(1, message.size());
  Enqueue(std::move(message), true);
  SetFinishing();
  SubmitGrpcHead();
}

void Http2Response::BeginMessage(uint64_t bytes) {
  CountSent(1, bytes);
  state_.missing_bytes = bytes;
  if (bytes == 0) SetFinishing();
  EnqueuePrefix(bytes);
  Recount();
  if (bytes == 0) Flush();
}

bool Http2Response::AddToMessage(Message part) {
  if (part.size() > state_.missing_bytes) return false;
  state_.missing_bytes -= part.size();
  Enqueue(std::move(part), false);
  if (state_.missing_bytes == 0) SetFinishing();
  return true;
}

void Http2Response::Flush() {
  if (state_.head_sent) {
    Wake();
  } else {
    SubmitGrpcHead();
  }
}

void Http2Response::CountSent(size_t messages, size_t bytes) {
  if (state_.stats == nullptr) return;
  state_.stats->Send(messages, bytes);
  state_.sent_bytes += bytes;
}

void Http2Response::Enqueue(Message message, bool framed) {
  if (framed) EnqueuePrefix(message.size());
  out_.Append(std::move(message));
  Recount();
}

void Http2Response::EnqueuePrefix(uint64_t message_bytes) {
  char prefix[kGrpcPrefixBytes];
  StoreGrpcPrefix(prefix, static_cast<uint32_t>(message_bytes));
  out_.AppendCopy(std::string_view(prefix, sizeof prefix));
}

// REQUIRES: part.source == nullptr
void Http2Response::EnqueueMessage(ResponsePart& part) {
  const bool wants_prefix = part.size > part.message.size();
  CountSentPart(part.message, wants_prefix);
  Enqueue(std::move(part.message), wants_prefix);
}

void Http2Response::Add(ResponsePart part) {
  if (part.source == nullptr && state_.to_make.empty()) return EnqueueMessage(part);
  if (part.source != nullptr) state_.shared_bytes += part.size;
  state_.to_make_bytes += part.size;
  state_.to_make.push_back(std::move(part));
  Recount();
}

// `single`: one message without its prefix. Otherwise any number, each after its prefix.
void Http2Response::CountSentPart(const Message& part, bool single) {
  const size_t messages = single ? 1 : CountMessages(part);
  CountSent(messages, part.size() - (single ? 0 : messages * kGrpcPrefixBytes));
}

// Moves the next bytes of to_make to out_.
void Http2Response::PullMessages() {
  ResponsePart& part = state_.to_make[state_.made];
  const size_t before = out_.size();
  state_.lacks_memory = false;
  if (part.source != nullptr) {
    Message next = part.source->Next(session_->output_bytes() / kPullsForOutput);
    CountSentPart(next, false);
    Enqueue(std::move(next), false);
  } else {
    EnqueueMessage(part);
  }
  const size_t made = out_.size() - before;
  KVD_CHECK(made <= part.size && (made > 0 || part.size == 0),
            "a MessageSource produces exactly the announced size");
  if (part.source != nullptr) state_.shared_bytes -= made;
  state_.to_make_bytes -= made;
  Recount();  // Enqueue has counted the bytes a second time
  part.size -= made;
  if (part.size > 0) return;
  part = {};
  if (++state_.made == state_.to_make.size()) {
    state_.to_make = std::vector<ResponsePart>();
    state_.made = 0;
  } else if (state_.made > state_.to_make.size() / 2) {
    state_.to_make.erase(state_.to_make.begin(),
                         state_.to_make.begin() + static_cast<ptrdiff_t>(state_.made));
    state_.made = 0;
  }
}

// Tells nghttp2 that there is more to send.
void Http2Response::Wake() {
  if (state_.deferred) {
    state_.deferred = false;
    nghttp2_session_resume_data(session_->frames(), id_);
  }
  session_->OutputReady();
}

void Http2Response::SubmitGrpcHead() {
  static const nghttp2_nv kHead[] = {Nv(":status", "200", kNoCopy),
                                     Nv("content-type", "application/grpc", kNoCopy)};
  state_.head_sent = true;
  ShareConnection();
  nghttp2_submit_response(session_->frames(), id_, kHead, std::size(kHead), &provider_);
  session_->OutputReady();
}

void Http2Response::SubmitTrailersOnly(StatusCode code, std::string_view text, const char* http_status) {
  SetFinishing();
  state_.status = code;
  state_.head_sent = true;
  std::string message = PercentEncode(text);
  nghttp2_nv head[5] = {Nv(":status", http_status, kNoCopy), Nv("content-type", "application/grpc", kNoCopy),
                        Nv("grpc-status", CodeText(code), kNoCopy)};
  size_t n = 3;
  if (!message.empty()) head[n++] = Nv("grpc-message", message, NGHTTP2_NV_FLAG_NO_COPY_NAME);
  if (code == StatusCode::kUnimplemented) head[n++] = Nv("grpc-accept-encoding", "gzip", kNoCopy);
  nghttp2_submit_response(session_->frames(), id_, head, n, nullptr);
  session_->OutputReady();
}

void Http2Response::SubmitTrailers() {
  static const nghttp2_nv kOk[] = {Nv("grpc-status", "0", kNoCopy)};
  if (state_.status == StatusCode::kOk && state_.status_text.empty()) {
    nghttp2_submit_trailer(session_->frames(), id_, kOk, std::size(kOk));
    return;
  }
  std::string message = PercentEncode(state_.status_text);
  nghttp2_nv trailers[2] = {Nv("grpc-status", CodeText(state_.status), kNoCopy),
                            Nv("grpc-message", message, NGHTTP2_NV_FLAG_NO_COPY_NAME)};
  nghttp2_submit_trailer(session_->frames(), id_, trailers, message.empty() ? 1 : 2);
}

void Http2Response::Close(StatusCode code, std::string_view text) {
  if (state_.finishing || session_ == nullptr) return;
  if (!state_.head_sent) {
    SubmitTrailersOnly(code, text, "200");
    return;
  }
  SetFinishing();
  state_.status = code;
  state_.status_text = text;
  Wake();
}

void Http2Response::CutShort(StatusCode code, uint32_t error) {
  SetFinishing();
  state_.status = code;
  nghttp2_submit_rst_stream(session_->frames(), NGHTTP2_FLAG_NONE, id_, error);
  session_->OutputReady();
}

size_t Http2Response::lacked_bytes() const {
  const MessageSource* source = state_.to_make.empty() ? nullptr : state_.to_make[state_.made].source.get();
  return source == nullptr ? 0 : std::min(source->CopiedBytes(), base::MemoryBudget::kHugeBytes);
}

void Http2Response::OnMemory() {
  if (!state_.to_make.empty()) PullMessages();
  Wake();
}

ssize_t Http2Response::Provide(size_t length, uint32_t* flags) {
  while (!state_.to_make.empty() && out_.size() < length) {
    if (const size_t bytes = lacked_bytes();
        bytes > 0 && !session_->unsent().HasRoom(SizeClass::kStream, bytes))
      break;
    PullMessages();
  }
  size_t n = std::min(length, out_.size());
  if (n == 0 && (!state_.finishing || !state_.to_make.empty())) {
    state_.deferred = true;
    state_.lacks_memory = !state_.to_make.empty();
    if (state_.lacks_memory) Recount();
    return NGHTTP2_ERR_DEFERRED;
  }
  if (n > 0) *flags |= NGHTTP2_DATA_FLAG_NO_COPY;
  if (state_.finishing && n == out_.size() && state_.to_make.empty()) {
    *flags |= NGHTTP2_DATA_FLAG_EOF;
    if (!state_.is_http) {
      *flags |= NGHTTP2_DATA_FLAG_NO_END_STREAM;
      SubmitTrailers();
    }
  }
  return static_cast<ssize_t>(n);
}

bool Http2Response::StaysStalled() {
  const bool is_stalled = state_.waiting_bytes >= ConnectionMemory::kLittleBytes &&
                          nghttp2_session_get_stream_remote_window_size(session_->frames(), id_) <= 0;
  return std::exchange(state_.was_stalled, is_stalled) && is_stalled;
}

void Http2Response::MoveOut(OutBuffer& out, size_t length) {
  state_.was_stalled = false;
  out_.MoveTo(out, length);
  if (state_.size_class == SizeClass::kStream) out_.Shrink();  // a stream may be idle for days
  Recount();
}

void Http2Response::HttpContinue() {
  const nghttp2_nv status = Nv(":status", "100", kNoCopy);
  nghttp2_submit_headers(session_->frames(), NGHTTP2_FLAG_NONE, id_, nullptr, &status, 1, nullptr);
  session_->OutputReady();
}

void Http2Response::HttpHead(HttpResponse response, bool whole, bool without_body) {
  if (session_ == nullptr || state_.head_sent) return;
  std::string status = std::to_string(response.status);
  std::string length = std::to_string(response.body.size());
  std::vector<nghttp2_nv> head{Nv(":status", status, NGHTTP2_NV_FLAG_NO_COPY_NAME)};
  for (auto& [name, value] : response.headers) {
    absl::AsciiStrToLower(&name);
    head.push_back(Nv(name, value, NGHTTP2_NV_FLAG_NONE));
  }
  bool bodyless = response.status == 204 || response.status == 304;
  if (whole && !bodyless) head.push_back(Nv("content-length", length, NGHTTP2_NV_FLAG_NO_COPY_NAME));
  state_.is_http = true;
  state_.head_sent = true;
  if (whole) SetFinishing();
  if (bodyless || without_body || (whole && response.body.size() == 0)) {
    SetFinishing();
    nghttp2_submit_response(session_->frames(), id_, head.data(), head.size(), nullptr);
  } else {
    if (!whole && !state_.counts_by_size) CountAsStream();
    Enqueue(std::move(response.body), false);
    ShareConnection();
    nghttp2_submit_response(session_->frames(), id_, head.data(), head.size(), &provider_);
  }
  session_->OutputReady();
}

void Http2Response::HttpBody(Message part) {
  if (session_ == nullptr || state_.finishing || part.size() == 0) return;
  Enqueue(std::move(part), false);
  Wake();
}

void Http2Response::HttpEnd() {
  if (session_ == nullptr || state_.finishing) return;
  SetFinishing();
  Wake();
}

}  // namespace kvd::net
