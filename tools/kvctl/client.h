// A gRPC client of a cluster. If an endpoint fails, it sends the request to the next one, unless this could
// execute a write twice. It logs in as --user before the first call, and again when the token has become
// invalid.
//
// Thread-compatible, but Connect, Skip and Prepare may be called while another thread uses a stream of an
// earlier channel. Reach is thread-safe.
#pragma once

#include <grpcpp/grpcpp.h>

#include <algorithm>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "absl/base/thread_annotations.h"
#include "absl/functional/function_ref.h"
#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/time/clock.h"
#include "absl/time/time.h"
#include "base/mutex.h"
#include "client/channel/connector.h"
#include "etcdserverpb/rpc.pb.h"
#include "options.h"

namespace kvd::ctl {

// After kUnavailable a read goes to the next endpoint. A write does so only if it was certainly not sent.
enum class Retry { kRead, kWrite };

// The error of a call that was not made, because Client::Connect failed with `unconnected`.
grpc::Status ToGrpc(const absl::Status& unconnected);

class Client {
 public:
  // Errors: kInvalidArgument for endpoints or certificates that cannot be used.
  static absl::StatusOr<std::unique_ptr<Client>> Create(const GlobalOptions& options);

  const std::vector<std::string>& endpoints() const { return endpoints_; }

  // One unary call within --command-timeout.
  template <typename Stub, typename Request, typename Response>
  grpc::Status Call(grpc::Status (Stub::*method)(grpc::ClientContext*, const Request&, Response*),
                    const Request& request, Response* response, Retry retry) {
    const absl::Time deadline = absl::Now() + options_.command_timeout;
    return Repeat(retry, deadline, [&](const std::shared_ptr<grpc::Channel>& channel) {
      return WithLogin([&](grpc::ClientContext& context) {
        context.set_deadline(absl::ToChronoTime(deadline));
        return (Stub(channel).*method)(&context, request, response);
      });
    });
  }

  // A call to one endpoint, which need not be among endpoints(). Waits until the endpoint can be reached. The
  // call has --command-timeout, or `timeout` if that is longer.
  template <typename Stub, typename Request, typename Response>
  grpc::Status CallEndpoint(const std::string& endpoint,
                            grpc::Status (Stub::*method)(grpc::ClientContext*, const Request&, Response*),
                            const Request& request, Response* response,
                            absl::Duration timeout = absl::ZeroDuration()) {
    return WithLogin([&](grpc::ClientContext& context) {
      const absl::Time deadline = absl::Now() + std::max(timeout, options_.command_timeout);
      const absl::StatusOr<std::shared_ptr<grpc::Channel>> channel = Reach(endpoint, deadline);
      if (!channel.ok()) return ToGrpc(channel.status());
      context.set_deadline(absl::ToChronoTime(deadline));
      return (Stub(*channel).*method)(&context, request, response);
    });
  }
  // Asks one endpoint for its status and its history (member_history.h) within --dial-timeout. Fails at once if
  // nothing listens there.
  grpc::Status Probe(const std::string& endpoint, etcdserverpb::StatusResponse* response);
  // The leader that the endpoint in use knows; 0 if it knows none. Nothing if it does not say. Does not log in.
  std::optional<uint64_t> AskForLeader(absl::Duration limit);

  // Makes a call with the credentials, for calls that are not made with one of the functions above. If the
  // member says that the token is not valid any more, logs in again and makes the call a second time. `call`
  // gets a new context each time. Errors: those of `call` and of LogIn.
  grpc::Status WithLogin(absl::FunctionRef<grpc::Status(grpc::ClientContext&)> call);

  // For streams: the channel of the first endpoint that can be reached before the deadline, starting with the
  // one in use. Errors: kDeadlineExceeded, with the reason for each endpoint.
  absl::StatusOr<std::shared_ptr<grpc::Channel>> Connect(absl::Time deadline);
  // Continues with the next endpoint.
  void Skip();
  // The channel of one endpoint, which need not be among endpoints(). Tries until the deadline. Errors:
  // kDeadlineExceeded, with the reason.
  absl::StatusOr<std::shared_ptr<grpc::Channel>> Reach(const std::string& endpoint, absl::Time deadline);
  // The same with a single attempt. Errors: kUnavailable; the text is the reason alone.
  absl::StatusOr<std::shared_ptr<grpc::Channel>> ReachOnce(const std::string& endpoint, absl::Time deadline);

  // Gets a token, unless there is one or none is needed. Errors: those of the member, and
  // kDeadlineExceeded.
  grpc::Status LogIn();
  // Logs in and adds the credentials. Errors: those of LogIn.
  grpc::Status Prepare(grpc::ClientContext& context);
  // Whether a call that ended with this error can succeed after a new login. If so, forgets the token, and
  // the next Prepare gets a new one.
  bool ForgetToken(std::string_view error);
  // Why the last login failed, or could not be tried; empty if it did not.
  const std::string& login_error() const { return login_error_; }

 private:
  using Attempt = absl::FunctionRef<grpc::Status(const std::shared_ptr<grpc::Channel>&)>;

  using Link = absl::StatusOr<std::unique_ptr<channel::Connector>>;  // an error: it can never be reached

  Client(const GlobalOptions& options, std::vector<std::string> endpoints, channel::Options connection)
      : options_(options), endpoints_(std::move(endpoints)), connection_(std::move(connection)) {}

  const Link& LinkTo(const std::string& endpoint);
  // One attempt. Null if it fails, or at the deadline.
  std::shared_ptr<grpc::Channel> TryEndpoint(const std::string& endpoint, absl::Time deadline);
  // Connect, but null at the deadline.
  std::shared_ptr<grpc::Channel> TryEndpoints(absl::Time deadline);
  // The cause and the next step: "Connection refused", "this port wants TLS: use https://".
  std::string WhyUnreachable(const std::string& endpoint);
  // Whether requests need a token, and there is none yet.
  bool NeedsLogin() const;
  // Calls `attempt` with a channel that is connected; again with the next one, as `retry` allows it.
  grpc::Status Repeat(Retry retry, absl::Time deadline, Attempt attempt);

  const GlobalOptions& options_;
  const std::vector<std::string> endpoints_;
  const channel::Options connection_;
  size_t current_ = 0;
  base::Mutex mutex_;
  std::map<std::string, Link> links_ ABSL_GUARDED_BY(mutex_);
  std::optional<std::string> token_;  // empty: the cluster needs none
  std::string login_error_;
};

// Whether the member has refused the call because it knows no leader, or is out of service.
bool SaysNoLeader(const grpc::Status& status);

// Why an endpoint could not be reached, from the error of a call to it: "Connection refused", "no response".
std::string ConnectionError(const grpc::Status& status);
// The text that etcd's clients show for a failed call.
std::string ErrorText(const grpc::Status& status);
// The member has more to do than it takes, and has refused the request. It may take the same request later.
bool IsOverloaded(const grpc::Status& status);

}  // namespace kvd::ctl
