// move-leader, defrag: requests to one member instead of the cluster.
#include <optional>
#include <ostream>

#include "absl/strings/str_join.h"
#include "absl/time/clock.h"
#include "base/steady_time.h"
#include "base/strings.h"
#include "command.h"
#include "commands/endpoint_command.h"
#include "etcdserverpb/rpc.pb.h"
#include "go_format.h"
#include "members/member_names.h"
#include "status/leader_facts.h"

namespace kvd::ctl {
namespace {

class MoveLeaderCommand final : public Command {
 public:
  Exit Run(Session& session, const std::vector<std::string>& args) override {
    if (args.size() != 1) return Fail(kExitBadArgs, "move-leader command needs 1 argument");
    uint64_t target = 0;
    if (Exit exit = FindMemberId(session.client(), args[0], &target); !exit.ok()) return exit;
    const std::vector<std::string>& endpoints = session.client().endpoints();
    for (const std::string& endpoint : endpoints) {
      etcdserverpb::StatusResponse state;
      const Status status = session.client().CallEndpoint(endpoint, etcdserverpb::StatusRequest(), &state);
      if (!status.ok()) return FailedCall(status);
      if (state.header().member_id() == state.leader())
        return Move(session, endpoint, state.leader(), target);
    }
    return Fail(kExitBadArgs, base::StrCat("no leader endpoint given at [", absl::StrJoin(endpoints, " "),
                                           "]\nAdd the leader to --endpoints; `kvctl status` shows it."));
  }

 private:
  static Exit Move(Session& session, const std::string& endpoint, uint64_t from, uint64_t to) {
    etcdserverpb::MoveLeaderRequest request = MoveLeaderRequestWithHold();
    request.set_targetid(to);
    etcdserverpb::MoveLeaderResponse response;
    const Status status = session.client().CallEndpoint(endpoint, request, &response);
    if (!status.ok()) return FailedCall(status);
    const std::optional<absl::Duration> hold = TakeHold(&response);
    Exit printed = session.printer().MoveLeader(from, to, response);
    if (hold) PrintHold(*hold, session.options().write_out == "simple" ? session.out() : session.err());
    return printed;
  }

  static void PrintHold(absl::Duration hold, std::ostream& out) {
    if (hold == absl::ZeroDuration()) {
      out << "Leader priorities may move it again at any time\n";
    } else {
      out << "Leader priorities will not move it for " << GoDuration(hold) << "\n";
    }
  }
};

class DefragCommand final : public EndpointCommand {
 public:
  Exit Run(Session& session, const std::vector<std::string>&) override {
    std::vector<std::string> endpoints;
    if (Exit exit = Endpoints(session, &endpoints); !exit.ok()) return exit;
    Exit result = Success();
    for (const std::string& endpoint : endpoints) {
      const absl::Time start = base::SteadyNow();
      etcdserverpb::DefragmentResponse response;
      const Status status =
          session.client().CallEndpoint(endpoint, etcdserverpb::DefragmentRequest(), &response);
      const std::string took = GoDuration(base::SteadyNow() - start);
      if (status.ok()) {
        session.out() << "Finished defragmenting etcd member[" << endpoint << "]. took " << took << "\n";
        continue;
      }
      session.err() << "Failed to defragment etcd member[" << endpoint << "]. took " << took << ". ("
                    << ErrorText(status) << ")\n";
      result = Fail(kExitError, "");
    }
    return result;
  }
};

}  // namespace

std::vector<CommandEntry> LeaderCommands() {
  return {
      {"defrag", "", "free the disk space of deleted data", [] { return std::make_unique<DefragCommand>(); }},
      {"move-leader", "MEMBER", "hand the leadership to another member",
       [] { return std::make_unique<MoveLeaderCommand>(); }},
  };
}

}  // namespace kvd::ctl
