#include "status/tenant_problems.h"

#include <map>
#include <string>
#include <utility>

#include "absl/strings/escaping.h"
#include "absl/strings/str_cat.h"
#include "kvdpb/usage.pb.h"
#include "status/load_report.h"

namespace kvd::ctl {
namespace {

ClusterReport::Problem ProblemOfLimit(const kvdpb::LimitUse& use) {
  const bool refuses = use.state() == kvdpb::LimitUse::REFUSING;
  return {
      .what = absl::StrCat(refuses ? "A limit refuses writes: " : "A limit is nearly reached: ", use.reason(),
                           "."),
      .next = "`kvctl top` and `kvctl usage` show the cause. See \"A tenant is refused\" in docs/tenants.md.",
      .code = refuses ? "limitRefuses" : "limitNearlyReached",
      .state = ClusterReport::State::kWell};
}

ClusterReport::Problem ProblemOfWatches(const MemberFacts& member, const kvdpb::TopResponse& top) {
  const kvdpb::WatchLag& lag = top.behind(0);
  return {.what = absl::StrCat(absl::CHexEscape(ClientName(lag.user(), lag.address())), " is ",
                               lag.revisions(), " revisions behind with its watch of \"",
                               absl::CHexEscape(lag.key()), "\" at ", NameOf(member), "."),
          .next = "It reads too slowly, or not at all. `kvctl top` lists all such clients.",
          .code = "watchesBehind",
          .member = member.id,
          .state = ClusterReport::State::kWell};
}

}  // namespace

void AddTenantProblems(Client& client, const ClusterFacts& facts,
                       std::vector<ClusterReport::Problem>* problems) {
  // Only the member that has refused a write knows of it.
  std::map<std::pair<std::string, std::string>, kvdpb::LimitUse> worst;
  for (const MemberFacts& member : facts.members) {
    const auto report = facts.reports.find(member.id);
    if (!member.status || report == facts.reports.end() || !report->second.serves()) continue;
    kvdpb::LimitsResponse response;
    if (!client.CallEndpoint(member.endpoint, kvdpb::LimitsRequest(), &response).ok()) continue;
    for (const kvdpb::LimitUse& use : response.limits()) {
      kvdpb::LimitUse& known = worst[{use.user(), use.prefix()}];
      if (use.state() > known.state()) known = use;
    }
    kvdpb::TopResponse top;
    if (client.CallEndpoint(member.endpoint, kvdpb::TopRequest(), &top).ok() && !top.behind().empty())
      problems->push_back(ProblemOfWatches(member, top));
  }
  for (const auto& [subject, use] : worst) {
    if (use.state() != kvdpb::LimitUse::OK) problems->push_back(ProblemOfLimit(use));
  }
}

}  // namespace kvd::ctl
