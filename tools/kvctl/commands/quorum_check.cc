#include "commands/quorum_check.h"

#include <string>

#include "absl/time/clock.h"
#include "base/strings.h"
#include "etcdserverpb/rpc.grpc.pb.h"
#include "status/member_page.h"

namespace kvd::ctl {
namespace {

constexpr absl::Duration kNextQuorumCheck = absl::Milliseconds(100);

// A learner refuses linearizable reads of clients, but makes one for this health check.
absl::Status ReadOnLearner(GlobalOptions options, const std::string& endpoint, absl::Time deadline) {
  options.command_timeout = deadline - absl::Now();
  const absl::Status read = ReadPage(options, endpoint, "/readyz/linearizable_read").status();
  if (read.ok()) return absl::OkStatus();
  return absl::UnavailableError(
      base::StrCat("it is a learner, and its health check fails: ", read.message()));
}

}  // namespace

absl::Status ConfirmQuorum(Client& client, const GlobalOptions& options, const std::string& endpoint,
                           absl::Duration limit) {
  const absl::Time deadline = absl::Now() + limit;
  const auto channel = client.Reach(endpoint, deadline);
  if (!channel.ok()) return absl::UnavailableError(channel.status().message());
  etcdserverpb::RangeRequest request;
  request.set_key("health");
  request.set_count_only(true);
  while (true) {
    const grpc::Status read = client.WithLogin([&](grpc::ClientContext& context) {
      context.set_deadline(absl::ToChronoTime(deadline));
      etcdserverpb::RangeResponse response;
      return etcdserverpb::KV::Stub(*channel).Range(&context, request, &response);
    });
    const std::string error = ErrorText(read);
    // A member checks the permission after it has caught up.
    if (read.ok() || error == "etcdserver: permission denied") return absl::OkStatus();
    absl::Status result = absl::UnavailableError(error);
    if (error == "etcdserver: rpc not supported for learner") {
      result = ReadOnLearner(options, endpoint, deadline);
    } else if (read.error_code() != grpc::StatusCode::UNAVAILABLE && !IsOverloaded(read) &&
               read.error_code() != grpc::StatusCode::UNKNOWN) {
      return result;
    }
    if (result.ok() || absl::Now() + kNextQuorumCheck >= deadline) return result;
    absl::SleepFor(kNextQuorumCheck);
  }
}

}  // namespace kvd::ctl
