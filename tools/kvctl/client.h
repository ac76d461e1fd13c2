// The blocking form of src/client for commands: etcd's messages, the timeouts of the flags, and etcdctl's error texts.
//
// Thread-safety: thread-safe. Errors: those of the member; kDeadlineExceeded with the causes if none can be reached.
#pragma once

#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <vector>

#include "absl/functional/function_ref.h"
#include "base/mutex.h"
#include "client/transport.h"
#include "etcdserverpb/rpc.pb.h"
#include "kvd/watch.h"
#include "options.h"

namespace kvd::embed {
class Connection;
class Endpoints;
class Messages;
}  // namespace kvd::embed

namespace kvd::ctl {

using embed::ErrorOf;
using embed::SaysNoLeader;

// After kUnavailable a read goes to the next endpoint. A write does so only if it has certainly had no effect.
enum class Retry { kRead, kWrite };

// Whether a server runs. That is uncertain for a member that starts or hangs, and behind a proxy that fails.
enum class Presence { kNone, kUncertain, kResponse };

// The types of a request and its response name the method.
class Client {
 public:
  using Message = google::protobuf::Message;

  // `options` must outlive the client. Errors: kInvalidArgument for endpoints or certificates that cannot be used.
  static absl::StatusOr<std::unique_ptr<Client>> Create(const GlobalOptions& options);
  ~Client();

  const GlobalOptions& options() const { return options_; }
  const std::vector<std::string>& endpoints() const;
  const std::shared_ptr<embed::Connection>& connection();

  // A call within --command-timeout.
  Status Call(const Message& request, Message* response, Retry retry);
  // A call with a large request or response. --command-timeout limits only the search for a member.
  Status TransferWithoutLimit(const Message& request, Message* response, Retry retry);
  // The same, but a --command-timeout that the user has set limits the whole call.
  Status Transfer(const Message& request, Message* response, Retry retry);
  // One attempt at one endpoint, which need not be among endpoints(). `flag`: as in embed::Request.
  Status CallEndpoint(const std::string& endpoint, const Message& request, Message* response,
                      std::optional<absl::Duration> timeout = std::nullopt, const char* flag = nullptr);
  // Asks one endpoint for its status and its epoch (members/member_epoch.h) within --dial-timeout. Fails at once
  // with kUnavailable if nothing listens there. Lowers `*presence`, which begins as kResponse, if it can tell.
  Status Probe(const std::string& endpoint, etcdserverpb::StatusResponse* response,
               Presence* presence = nullptr);
  // A call with several responses. `use` runs for each one, and may end the call with false. `endpoint` may be empty.
  Status Stream(const std::string& endpoint, const Message& request, Message* response,
                absl::Duration timeout, absl::FunctionRef<bool()> use);

  std::shared_ptr<embed::Messages> Watch(const KeyRange& keys, const WatchOptions& watch);
  // As Stream, with `silence` for each response. Ends the messages.
  Status Read(embed::Messages& messages, Message* response, absl::FunctionRef<bool()> use,
              absl::Duration silence = absl::InfiniteDuration());
  // Errors: also kNotFound.
  Status RenewLease(int64_t id, absl::Duration timeout, etcdserverpb::LeaseKeepAliveResponse* response);

  // Waits for a connection to any endpoint. Does not log in.
  Status Reach(absl::Duration timeout);
  // The leader that the endpoint in use knows; 0 if it knows none. Does not log in.
  Result<uint64_t> AskForLeader(absl::Duration timeout);
  // The causes, after an error with the message embed::kUnreachable. Empty `endpoint`: of all endpoints.
  std::string WhyUnreachable(const std::string& endpoint = "");
  // After such an error: whether a member has ended the handshake because this client has no certificate.
  bool LacksCertificate();
  // Gets a token, unless there is one or none is needed. The calls do so themselves.
  Status LogIn();

  // The result of the last login, and the last error of any call.
  Status login_error() const;
  Status last_error() const;

 private:
  Client(const GlobalOptions& options, std::shared_ptr<embed::Endpoints> members)
      : options_(options), endpoints_(std::move(members)) {}

  Status Send(const embed::Request& call, Message* response);
  Status AskStatus(absl::Duration timeout, etcdserverpb::StatusResponse* response);
  // Records an error, and adds the causes if members cannot be reached.
  Status Explained(const Status& status, const std::string& endpoint = "");

  const GlobalOptions& options_;
  const std::shared_ptr<embed::Endpoints> endpoints_;
  std::once_flag connected_;  // at the first call, because the user may still be asked for the password
  std::shared_ptr<embed::Connection> connection_;
  mutable base::Mutex mutex_;
  Status login_error_ ABSL_GUARDED_BY(mutex_);
  Status last_error_ ABSL_GUARDED_BY(mutex_);
};

// Why an endpoint could not be reached, from the error of a call to it: "Connection refused", "no response".
std::string ConnectionError(const Status& status);
// The text that etcd's clients show for a failed call.
std::string ErrorText(const Status& status);
// The member has more to do than it takes, and has refused the request. It may take the same request later.
bool IsOverloaded(const Status& status);

}  // namespace kvd::ctl
