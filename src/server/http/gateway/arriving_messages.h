// The messages of a request to the gateway whose body is still arriving: a WebSocket, or a two-way stream of HTTP.
//
// Thread: the I/O thread of the connection. Ownership: borrows the type and the executors.
#pragma once

#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>

#include "absl/functional/any_invocable.h"
#include "absl/status/statusor.h"
#include "base/executor.h"
#include "net/body_stream.h"
#include "server/http/gateway/json_splitter.h"

namespace google::protobuf {
class Descriptor;
}

namespace kvd::server {

// A longer text is translated on the executor for long requests. This one takes about a millisecond at most.
inline constexpr size_t kMostJsonAtOnce = size_t{64} * 1024;

// Errors: kResourceExhausted with gRPC's text, for an encoded message of more than `max_bytes`.
absl::Status CheckMessageSize(const std::string& message, uint64_t max_bytes);

class ArrivingMessages final : public std::enable_shared_from_this<ArrivingMessages> {
 public:
  // An encoded message, or nothing after the last one. Errors: kInvalidArgument for a text that is no such message,
  // those of CheckMessageSize, and those of net::BodyStream::end.
  using Next = absl::StatusOr<std::optional<std::string>>;
  using Done = absl::AnyInvocable<void(Next)>;

  ArrivingMessages(std::shared_ptr<net::BodyStream> body, const google::protobuf::Descriptor& type,
                   uint64_t max_message_bytes, base::Executor& thread, base::Executor& lists);

  // `done` runs in a later task. One read can be open.
  void Read(Done done);

 private:
  Next Translate(std::string_view json) const;
  void Report(Done done, Next next);

  const std::shared_ptr<net::BodyStream> body_;
  const google::protobuf::Descriptor& type_;
  const uint64_t max_message_bytes_;
  base::Executor& thread_;
  base::Executor& lists_;
  JsonSplitter splitter_;
};

}  // namespace kvd::server
