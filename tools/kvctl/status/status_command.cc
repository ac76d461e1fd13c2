#include "status/status_command.h"

#include <string>
#include <vector>

#include "status/cluster_facts.h"
#include "status/file_facts.h"
#include "status/leader_facts.h"
#include "status/tenant_problems.h"

namespace kvd::ctl {
namespace {

// Beside 0 for a cluster that is well.
constexpr int kExitNeedsAttention = 1;
constexpr int kExitDown = 2;

class ClusterStatusCommand final : public Command {
 public:
  Exit Run(Session& session, const std::vector<std::string>&) override {
    ClusterFacts facts;
    if (Exit exit = AskCluster(session, &facts); !exit.ok()) {
      ClusterReport report;
      report.summary = "The state of the cluster is unknown.";
      report.problems = AskWaitingMembers(session.options(), session.options().endpoints);
      std::string waiting;
      for (const ClusterReport::Problem& problem : report.problems) waiting += "\n" + problem.what;
      report.problems.push_back({.what = "No endpoint lists the members.",
                                 .next = "Check --endpoints and the credentials, and that the members run.",
                                 .code = "noMemberList",
                                 .state = ClusterReport::State::kDown});
      session.output().Set(StatusFields(facts, report));
      return waiting.empty() ? exit : Fail(exit.code, "no member serves yet." + waiting);
    }
    AddFileFacts(session.options(), facts);
    ClusterReport report = Judge(facts);
    AddTenantProblems(session.client(), facts, &report.problems);
    session.output().Set(StatusFields(facts, report));
    Print(facts, report, session.out());
    session.out() << DescribePriorities(facts);
    switch (report.state) {
      case ClusterReport::State::kWell:
        return Success();
      case ClusterReport::State::kNeedsAttention:
        return Fail(kExitNeedsAttention, "");
      case ClusterReport::State::kDown:
        break;
    }
    return Fail(kExitDown, "");
  }
};

}  // namespace

std::unique_ptr<Command> MakeStatusCommand() {
  return std::make_unique<ClusterStatusCommand>();
}

}  // namespace kvd::ctl
