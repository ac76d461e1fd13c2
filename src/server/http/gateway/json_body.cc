#include "server/http/gateway/json_body.h"

#include <algorithm>
#include <utility>

#include "base/bytes.h"
#include "base/log.h"
#include "base/memory_budget.h"
#include "base/strings.h"
#include "net/front_door.h"
#include "server/http/gateway/status_json.h"

namespace kvd::server {
namespace {

constexpr size_t kHighBytes = net::FrontDoorOptions{}.stream_high_bytes;
constexpr size_t kLowBytes = net::FrontDoorOptions{}.stream_low_bytes;
// No more is translated while this much text waits for the client.
constexpr size_t kAheadBytes = size_t{256} * 1024;
// How much is translated before the text is sent. Both are less while memory is short.
constexpr size_t kSliceBytes = size_t{64} * 1024;

constexpr std::string_view kResult = "{\"result\":";

}  // namespace

std::shared_ptr<JsonBody> JsonBody::New(std::shared_ptr<net::HttpCall> call,
                                        const google::protobuf::Descriptor& type, Form form) {
  return std::shared_ptr<JsonBody>(new JsonBody(std::move(call), type, form));
}

JsonBody::JsonBody(std::shared_ptr<net::HttpCall> call, const google::protobuf::Descriptor& type, Form form)
    : call_(std::move(call)), form_(form), encoder_(type, /*for_html=*/form == Form::kLines) {}

void JsonBody::Start(EndTask on_end) {
  on_end_ = std::move(on_end);
  call_->OnCancelled([weak = weak_from_this()] {
    if (const std::shared_ptr<JsonBody> self = weak.lock()) self->Leave();
  });
}

JsonBody::Part JsonBody::LengthOf(uint64_t message_bytes) {
  char prefix[net::kGrpcPrefixBytes];
  net::StoreGrpcPrefix(prefix, static_cast<uint32_t>(message_bytes));
  return {net::Message(std::string(prefix, sizeof prefix)), nullptr, sizeof prefix};
}

void JsonBody::AddMessage(net::Message message) {
  const size_t size = message.size();
  Part parts[] = {LengthOf(size), {std::move(message), nullptr, size}};
  AddParts(parts);
}

void JsonBody::AddLength(uint64_t message_bytes) {
  Part part = LengthOf(message_bytes);
  AddParts({&part, 1});
}

void JsonBody::Add(net::Message bytes) {
  const size_t size = bytes.size();
  Part part{std::move(bytes), nullptr, size};
  AddParts({&part, 1});
}

void JsonBody::AddFrom(size_t size, std::unique_ptr<net::MessageSource> source) {
  Part part{net::Message(), std::move(source), size};
  AddParts({&part, 1});
}

// Nothing comes between the parts, whatever other threads add.
void JsonBody::AddParts(std::span<Part> parts) {
  {
    base::MutexLock lock(mutex_);
    if (finished_) return;
    for (Part& part : parts) {
      if (part.size == 0) continue;
      waiting_bytes_ += part.size;
      if (part.source == nullptr) held_bytes_ += part.size;
      added_.push_back(std::move(part));
    }
  }
  // First the mark, then the task that tests it.
  if (queued_bytes() >= kHighBytes) above_high_mark_ = true;
  if (call_->executor().IsCurrent()) ChargeHeld();
  PumpLater();
}

void JsonBody::Expect(size_t bytes) {
  expected_bytes_ = bytes;
  ChargeHeld();
}

// Lets the connection count what waits here.
void JsonBody::ChargeHeld() {
  if (closed_) return;
  // A call that waits for room would wait for its own messages.
  if (awaits_room_) return call_->Expect(0);
  const size_t held =
      held_bytes_.load() + (input_held_ ? 0 : input_.size()) + input_.pinned_bytes() + json_.size();
  call_->Expect(std::max(expected_bytes_, held == 0 ? 0 : held + call_->queued_bytes()));
}

void JsonBody::Finish(net::StatusCode code, std::string message) {
  {
    base::MutexLock lock(mutex_);
    if (finished_) return;
    finished_ = true;
    code_ = code;
    message_ = std::move(message);
  }
  PumpLater();
}

void JsonBody::SetEvents(std::shared_ptr<net::WriteEvents> events) {
  {
    base::MutexLock lock(mutex_);
    events_ = std::move(events);
  }
  // Close may have been called before.
  call_->executor().Post([self = shared_from_this()] {
    if (self->closed_) self->TellClosed();
  });
}

// The text is counted before the messages: a message moves from the second number to the first, and must not be
// counted twice. The service would wait for an OnWritable that does not come.
size_t JsonBody::queued_bytes() const {
  const size_t text = call_->queued_bytes();
  return text + waiting_bytes_.load();
}

bool JsonBody::PauseForMemory() {
  const size_t queued = queued_bytes();
  if (queued <= net::kUnpausedBytes || queued <= call_->WriterShare()) return false;
  // First the mark, then the task that tests it.
  if (!paused_.exchange(true)) PumpLater();
  return true;
}

void JsonBody::PumpLater() {
  if (pump_due_.exchange(true)) return;
  call_->executor().Post([self = shared_from_this()] { self->Pump(); });
}

// Translates and sends as much as the client takes. `has_room`: there is memory for the messages of a source.
void JsonBody::Pump(bool has_room) {
  pump_due_ = false;
  if (closed_ || awaits_room_) return;
  const bool finished = TakeParts();
  const size_t ahead = std::clamp(call_->WriterShare(), base::MemoryBudget::kOwnBytes, kAheadBytes);
  const size_t slice = std::min(ahead, kSliceBytes);
  while (call_->queued_bytes() < ahead) {
    if (!has_room && NeedsSource()) {
      if (!started_) Send();  // a response that asks before its head does not count as a stream
      if (started_ && !call_->AskForRoom()) return AwaitRoom();
      has_room = started_;
    }
    if (!TranslateSlice(slice)) break;
    if (json_.size() >= slice) Send();
  }
  if (broken_) {
    KVD_LOG(kError, "a service wrote a malformed response", {"path", call_->request().path});
    return End(net::StatusCode::kInternal, "malformed response");
  }
  const bool translated = parts_.empty() && input_.empty();
  if (translated && finished) return End();
  if (form_ == Form::kLines || started_) Send();
  ChargeHeld();
  TellWritable();
  if (!translated || above_high_mark_ || paused_) {
    const size_t below = translated && paused_ ? net::kUnpausedBytes : ahead / 2;
    call_->WhenQueuedBelow(below, [self = shared_from_this()] { self->Pump(); });
  }
}

bool JsonBody::NeedsSource() const {
  return input_.empty() && !parts_.empty() && parts_.front().source != nullptr;
}

// Thousands of watchers may share an event, but each has its own text of it.
void JsonBody::AwaitRoom() {
  Send();
  awaits_room_ = true;
  ChargeHeld();
  call_->WhenRoom(std::min(parts_.front().size, kHighBytes), [self = shared_from_this()] {
    self->awaits_room_ = false;
    self->Pump(/*has_room=*/true);
  });
}

// Returns whether nothing will be added.
bool JsonBody::TakeParts() {
  base::MutexLock lock(mutex_);
  std::move(added_.begin(), added_.end(), std::back_inserter(parts_));
  added_.clear();
  return finished_;
}

void JsonBody::TellWritable() {
  const size_t queued = queued_bytes();
  if (queued >= kHighBytes) above_high_mark_ = true;
  const bool is_low = queued < kLowBytes && above_high_mark_.exchange(false);
  const bool is_taken = queued <= net::kUnpausedBytes && paused_.exchange(false);
  if (!is_low && !is_taken) return;
  std::shared_ptr<net::WriteEvents> events;
  {
    base::MutexLock lock(mutex_);
    events = events_;
  }
  if (events != nullptr) events->OnWritable();
}

// Returns false if there is nothing to translate.
bool JsonBody::TranslateSlice(size_t most_bytes) {
  if (broken_) return false;
  if (input_.empty()) {
    if (parts_.empty()) return false;
    Part& part = parts_.front();
    input_held_ = part.source == nullptr;
    net::Message bytes = part.source != nullptr ? part.source->Next(most_bytes) : std::move(part.bytes);
    part.size -= std::min(part.size, bytes.size());
    input_.Append(std::move(bytes));
    if (part.size == 0) parts_.pop_front();
  }
  iovec ranges[2];
  if (input_.Ranges(ranges, 2) == 0) return false;
  const size_t size = std::min(ranges[0].iov_len, most_bytes);
  waiting_bytes_ -= size;
  if (input_held_) held_bytes_ -= size;
  Translate(std::string_view(static_cast<const char*>(ranges[0].iov_base), size));
  input_.Take(size);
  input_.Shrink();
  return true;
}

void JsonBody::Translate(std::string_view bytes) {
  while (!bytes.empty() && !broken_) {
    if (encoder_.done()) {
      const size_t missing = std::min(net::kGrpcPrefixBytes - prefix_.size(), bytes.size());
      prefix_.append(bytes.substr(0, missing));
      bytes.remove_prefix(missing);
      if (prefix_.size() < net::kGrpcPrefixBytes) return;
      if (form_ == Form::kLines) json_.append(kResult);
      encoder_.Begin(base::LoadBigEndian32(prefix_.data() + 1));
      prefix_.clear();
    }
    broken_ = !encoder_.Add(&bytes, &json_);
    if (encoder_.done() && form_ == Form::kLines) json_.append("}\n");
  }
}

void JsonBody::Send() {
  if (json_.empty()) return;
  json_.shrink_to_fit();  // only its size is charged
  if (started_) return call_->WriteBody(std::exchange(json_, {}));
  started_ = true;
  net::HttpResponse response = OkResponse(std::exchange(json_, {}));
  if (!call_->request().Header(kProgressHeader).empty())
    response.headers.emplace_back("X-Accel-Buffering", "no");
  call_->StartBody(std::move(response));
}

void JsonBody::End() {
  std::string message;
  net::StatusCode code;
  {
    base::MutexLock lock(mutex_);
    code = code_;
    message = std::move(message_);
  }
  End(code, message);
}

void JsonBody::End(net::StatusCode code, std::string_view message) {
  const bool failed = code != net::StatusCode::kOk;
  call_->Expect(failed ? expected_bytes_ : 0);  // after a deadline, the handler may still make its response
  if (failed && form_ == Form::kLines) {
    base::StrAppend(&json_, "{\"error\":", StatusJson(code, message, /*for_html=*/true), "}\n");
  }
  if (started_) {
    Send();
    call_->EndBody();
  } else if (failed) {
    net::HttpResponse response = ErrorResponse(code, message);
    if (form_ == Form::kLines) response.body = std::move(json_);
    call_->Reply(std::move(response));
  } else {
    json_.shrink_to_fit();
    call_->Reply(OkResponse(std::move(json_)));
  }
  Close(code);
}

// The client has left.
void JsonBody::Leave() {
  net::StatusCode code = net::StatusCode::kCancelled;
  {
    base::MutexLock lock(mutex_);
    if (finished_) code = code_;
  }
  Close(code);
}

// The response is complete, or the client has left.
void JsonBody::Close(net::StatusCode code) {
  closed_ = true;
  parts_.clear();
  input_.Clear();
  {
    base::MutexLock lock(mutex_);
    finished_ = true;
    added_.clear();
  }
  TellClosed();
  if (EndTask task = std::exchange(on_end_, nullptr)) task(code);
}

void JsonBody::TellClosed() {
  std::shared_ptr<net::WriteEvents> events;
  {
    base::MutexLock lock(mutex_);
    events = std::move(events_);
  }
  if (events != nullptr) events->OnClosed();
}

}  // namespace kvd::server
