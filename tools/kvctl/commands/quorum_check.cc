#include "commands/quorum_check.h"

#include <string>

#include "absl/time/clock.h"
#include "base/steady_time.h"
#include "base/strings.h"
#include "etcdserverpb/rpc.pb.h"
#include "status/member_page.h"

namespace kvd::ctl {
namespace {

constexpr absl::Duration kNextQuorumCheck = absl::Milliseconds(100);

// A learner refuses linearizable reads of clients, but makes one for this health check.
absl::Status ReadOnLearner(GlobalOptions options, const std::string& endpoint, absl::Time deadline) {
  options.command_timeout = deadline - base::SteadyNow();
  const absl::Status read = ReadPage(options, endpoint, "/readyz/linearizable_read").status();
  if (read.ok()) return absl::OkStatus();
  return absl::UnavailableError(
      base::StrCat("it is a learner, and its health check fails: ", read.message()));
}

}  // namespace

absl::Status ConfirmQuorum(Client& client, const GlobalOptions& options, const std::string& endpoint,
                           absl::Duration limit) {
  const absl::Time deadline = base::SteadyNow() + limit;
  etcdserverpb::RangeRequest request;
  request.set_key("health");
  request.set_count_only(true);
  while (true) {
    etcdserverpb::RangeResponse response;
    const Status read = client.CallEndpoint(endpoint, request, &response, deadline - base::SteadyNow());
    // A member checks the permission after it has caught up.
    if (read.ok() || ErrorOf(read) == Error::kPermissionDenied) return absl::OkStatus();
    absl::Status result = absl::UnavailableError(ErrorText(read));
    if (ErrorOf(read) == Error::kNotSupportedForLearner) {
      result = ReadOnLearner(options, endpoint, deadline);
    } else if (read.code() != Code::kUnavailable && !IsOverloaded(read) && read.code() != Code::kUnknown) {
      return result;
    }
    if (result.ok() || base::SteadyNow() + kNextQuorumCheck >= deadline) return result;
    absl::SleepFor(kNextQuorumCheck);
  }
}

}  // namespace kvd::ctl
