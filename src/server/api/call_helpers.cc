#include "server/api/call_helpers.h"

#include <google/protobuf/message_lite.h>

#include <optional>
#include <utility>

#include "base/memory_budget.h"
#include "base/strings.h"
#include "net/front_door.h"

namespace kvd::server {

bool Parse(std::string_view bytes, google::protobuf::MessageLite* message) {
  return message->ParseFromArray(bytes.data(), static_cast<int>(bytes.size()));
}

void Fail(const net::UnaryCall& call, Error error) {
  call.Fail(static_cast<net::StatusCode>(ErrorCode(error)), std::string(ErrorText(error)));
}

void Fail(const net::UnaryCall& call, const ApplyOutcome& outcome) {
  call.Fail(static_cast<net::StatusCode>(ErrorCode(outcome.error)),
            base::StrCat(ErrorText(outcome.error), outcome.reason.empty() ? "" : ": ", outcome.reason));
}

void Finish(net::StreamCall& call, Error error) {
  call.Finish(static_cast<net::StatusCode>(ErrorCode(error)), std::string(ErrorText(error)));
}

void FailMalformed(const net::UnaryCall& call) {
  call.Fail(net::StatusCode::kInternal,
            "grpc: error unmarshalling request: proto: cannot parse invalid wire-format data");
}

void FinishMalformed(net::StreamCall& call) {
  call.Finish(net::StatusCode::kInternal, "grpc: error unmarshalling request");
}

bool RefuseForMemory(const net::UnaryCall& call, size_t bytes) {
  if (bytes <= base::MemoryBudget::kOwnBytes) return false;
  std::optional<std::string> why = call.context().RefuseLongAnswer(bytes);
  if (!why) return false;
  call.Fail(net::StatusCode::kResourceExhausted, *std::move(why));
  return true;
}

bool RefuseForMemory(net::StreamCall& call, size_t bytes) {
  if (bytes <= base::MemoryBudget::kOwnBytes) return false;
  std::optional<std::string> why = call.RefuseLongAnswer(bytes);
  if (!why) return false;
  call.Finish(net::StatusCode::kResourceExhausted, *std::move(why));
  return true;
}

bool RefuseForMemory(net::StreamCall& call) {
  return RefuseForMemory(call, net::FrontDoorOptions{}.stream_high_bytes);
}

std::string WithHeader(const ResponseHeaderFields& header, std::string body) {
  const ResponseHeaderBytes head(header);
  // The string itself would double its capacity, which is not charged.
  if (body.capacity() - body.size() < head.view().size()) return base::StrCat(head.view(), body);
  body.insert(0, head.view());
  return body;
}

void ProposeAndReply(Gate& gate, net::UnaryCall call, const Caller& caller, const RequestView& request) {
  const Requester requester = Requester::Of(call.context());
  auto reply = [&gate, call = std::move(call)](ApplyOutcome&& outcome) {
    if (outcome.error != Error::kOk) return Fail(call, outcome);
    call.Reply(WithHeader(gate.Header(outcome.revision), std::move(outcome.body)));
  };
  static_assert(kFitsInline<decltype(reply)>, "each put would allocate");
  gate.Propose(caller, request, std::move(reply), requester);
}

}  // namespace kvd::server
