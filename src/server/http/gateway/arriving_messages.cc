#include "server/http/gateway/arriving_messages.h"

#include <algorithm>
#include <utility>

#include "base/strings.h"
#include "server/http/gateway/go_json.h"
#include "server/http/gateway/json_request.h"

namespace kvd::server {

absl::Status CheckMessageSize(const std::string& message, uint64_t max_bytes) {
  if (message.size() <= max_bytes) return absl::OkStatus();
  return absl::ResourceExhaustedError(
      base::StrCat("grpc: received message larger than max (", message.size(), " vs. ", max_bytes, ")"));
}

ArrivingMessages::ArrivingMessages(std::shared_ptr<net::BodyStream> body,
                                   const google::protobuf::Descriptor& type, uint64_t max_message_bytes,
                                   base::Executor& thread, base::Executor& lists)
    : body_(std::move(body)),
      type_(type),
      max_message_bytes_(max_message_bytes),
      thread_(thread),
      lists_(lists) {}

void ArrivingMessages::Read(Done done) {
  const std::optional<absl::Status>& end = body_->end();
  if (end && !end->ok()) return Report(std::move(done), *end);
  body_->Take(std::min(body_->bytes().find_first_not_of(" \t\r\n"), body_->bytes().size()));
  const std::string_view text = body_->bytes();
  if (end && text.empty()) return Report(std::move(done), std::nullopt);
  const size_t length = splitter_.LengthOfFirst(text);
  if (length == 0 && !end) {
    return body_->WhenMore(
        [self = shared_from_this(), done = std::move(done)]() mutable { self->Read(std::move(done)); });
  }
  const std::string_view json = length == 0 ? text : text.substr(0, length);
  body_->Take(json.size());
  if (json.size() <= kMostJsonAtOnce) return Report(std::move(done), Translate(json));
  lists_.Post([self = shared_from_this(), done = std::move(done), copy = std::string(json)]() mutable {
    self->Report(std::move(done), self->Translate(copy));
  });
}

// Any thread.
ArrivingMessages::Next ArrivingMessages::Translate(std::string_view json) const {
  const absl::StatusOr<std::string_view> value = TakeJsonValue(&json);
  if (!value.ok()) return value.status();
  absl::StatusOr<std::string> message = MessageFromJson(*value, type_);
  if (!message.ok()) return message.status();
  if (absl::Status fits = CheckMessageSize(*message, max_message_bytes_); !fits.ok()) return fits;
  return *std::move(message);
}

// Any thread. Other connections have their turn between two messages.
void ArrivingMessages::Report(Done done, Next next) {
  thread_.Post([done = std::move(done), next = std::move(next)]() mutable { done(std::move(next)); });
}

}  // namespace kvd::server
