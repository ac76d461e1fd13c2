// How a client reaches the services of a member: by calls within the process, or over the network. Nothing
// blocks.
//
// Threads: Unary may be called from any thread. Everything else is for the client's loop (connection.h),
// except Refuse and Stop.
#pragma once

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <string>

#include "absl/functional/any_invocable.h"
#include "client/waits.h"
#include "common/errors/error.h"
#include "kvd/status.h"

namespace kvd::embed {

inline constexpr std::chrono::milliseconds kRoundPause{50};  // after each member has failed

struct Method {
  enum class Kind {
    kRepeatable,  // a second call does no harm
    kStale,       // the same, and a member without a leader may respond
    kWrite,
  };
  const char* name;  // "/package.Service/Method", a string literal
  Kind kind;
};

struct Request {
  Method method;
  std::shared_ptr<const std::string> message;
  Limit limit;
  std::string token = {};  // empty: none
  // Only for remote members.
  std::string endpoint = {};   // the call goes there, and is not repeated; empty: to any member
  const char* flag = nullptr;  // a key of metadata, which gets the value "true"
};

// Runs once, on any thread, perhaps before the call has returned. It must not block or begin another call.
using Reply = absl::AnyInvocable<void(Status status, std::string response)>;

struct StreamRequest {
  const char* method;
  std::string first_message;
  bool is_only_message = false;
  // The member ends the stream when it has no leader. See also RemoteOptions::requires_leader.
  bool needs_leader = false;
  std::string token = {};
  std::string endpoint = {};  // as in Request
};

// They never run within a function of the stream, and may destroy it.
struct StreamEvents {
  std::function<void(std::string message)> on_message;
  std::function<void(const Status& why)> on_end;  // OK: the member has finished the stream
};

class Stream {
 public:
  virtual ~Stream() = default;  // ends the stream; no event follows
  // REQUIRES: a message has arrived.
  virtual void Write(std::string message) = 0;
  // While it is paused the stream delivers at most one message, and the member holds the others back.
  virtual void SetPaused(bool paused) = 0;
  // The member has not responded in time: later calls go to another one.
  virtual void AvoidMember() {}
};

class Transport {
 public:
  virtual ~Transport() = default;
  virtual void Unary(Request request, Reply reply) = 0;
  virtual std::unique_ptr<Stream> Open(StreamRequest request, StreamEvents events) = 0;
  // Changes whenever calls begin to go to another member.
  virtual uint64_t route() const { return 0; }
  // kUnavailable with the cause while no member can be reached. `endpoint`: as in Request.
  virtual Status Reachability(const std::string& /*endpoint*/) { return {}; }
  // The two steps of closing: before the waits are aborted, and after the loop has stopped.
  virtual void Refuse(const Status&) {}
  virtual void Stop() {}
};

inline Error ErrorOf(const Status& status) {
  return ErrorFromText(status.message());
}
inline Status StatusOf(Error error) {
  return {static_cast<Code>(ErrorCode(error)), std::string(ErrorText(error))};
}

// Whether the member has refused the call because it knows no leader, or is out of service.
bool SaysNoLeader(const Status& status);
// Whether a member gives this error only to a request that it has not proposed, and another member may serve
// it.
bool IsRefusal(const Status& status);
// The result of a request that has reached a member, or may have. Sets Status::outcome_unknown.
Status AfterSending(Method method, Status status);
// Whether the same request may succeed later, or at another member.
bool IsTransient(const Status& status);
// Whether a client that knows so many `members` sends the request again, after `repeats` repetitions and then this error.
bool MayRepeat(const Request& request, const Status& status, size_t repeats, size_t members);
// As AfterSending, for a request that is not repeated any more. `before`: the error of the attempt before, or OK.
Status AfterLastAttempt(Method method, const Status& why, const Status& before);

}  // namespace kvd::embed
