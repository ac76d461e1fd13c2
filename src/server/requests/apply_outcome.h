// The result of a request that went through the log, on the member that proposed it.
#pragma once

#include <cstdint>
#include <memory>
#include <string>

#include "absl/functional/any_invocable.h"
#include "common/errors/error.h"
#include "storage/requests.h"

namespace kvd::server {

struct ApplyOutcome {
  Error error = Error::kOk;
  // The store's revision after the request, for the response header.
  int64_t revision = 0;
  // The encoded fields of the response message without its header (field 1). The service puts the header in
  // front.
  std::string body;
  // If it is set, it gives the body, which is too long to be held in memory (storage::OpResult).
  std::unique_ptr<storage::AnswerCursor> late_body = nullptr;
  // What a client gets after the text of `error`. Mostly empty.
  std::string reason = {};

  // The whole body. Reads `late_body`, so not on the apply thread, and only where the response is known to be
  // short.
  std::string TakeBody() {
    if (late_body == nullptr) return std::move(body);
    storage::StoreError refused;  // never set: the request has been applied
    while (!late_body->Prepare(&refused)) {
    }
    std::string whole;
    while (!late_body->done()) late_body->Read(late_body->total_bytes(), &whole);
    late_body->AppendTail(&whole);
    late_body.reset();
    return whole;
  }
};

inline ApplyOutcome RefusedBeforeLog(Error error) {
  ApplyOutcome outcome;
  outcome.error = error;
  return outcome;
}

using ApplyCallback = absl::AnyInvocable<void(ApplyOutcome&&)>;

}  // namespace kvd::server
