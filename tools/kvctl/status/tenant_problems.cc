#include "status/tenant_problems.h"

#include <algorithm>
#include <map>
#include <string>
#include <utility>

#include "absl/strings/escaping.h"
#include "absl/strings/str_cat.h"
#include "base/binary_size.h"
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

// Adds up what `kvctl top` shows of the writes at each member.
class HeaviestWriter {
 public:
  void Add(const kvdpb::TopResponse& top) {
    for (const kvdpb::ClientLoad& client : top.clients())
      Count(client.load(), client.user().empty() ? client.address() : client.user(), by_client_);
    for (const kvdpb::PrefixLoad& prefix : top.prefixes()) Count(prefix.load(), prefix.prefix(), by_prefix_);
  }

  // A sentence after a space, or nothing if nobody writes.
  std::string Describe() const {
    if (by_client_.empty()) return "";
    const auto& [client, bytes] = Heaviest(by_client_);
    std::string text =
        absl::StrCat(" The client that writes most now is ", absl::CHexEscape(client), ", with ",
                     base::RoundedBinarySize(static_cast<int64_t>(bytes)), " per second.");
    if (by_prefix_.empty()) return text;
    // A prefix includes the load of the longer ones. So the longest one that has more than half of the most says more.
    auto [prefix, most] = std::pair<std::string, double>(Heaviest(by_prefix_));
    for (const auto& [longer, part] : by_prefix_) {
      if (longer.starts_with(prefix) && 2 * part > most) prefix = longer;
    }
    if (!prefix.empty())
      absl::StrAppend(&text, " Most bytes go to the prefix \"", absl::CHexEscape(prefix), "\".");
    return text;
  }

 private:
  using Bytes = std::map<std::string, double>;  // per second

  static void Count(const kvdpb::Load& load, const std::string& name, Bytes& bytes) {
    if (load.writes() > 0) bytes[name] += load.received_bytes();
  }
  static const Bytes::value_type& Heaviest(const Bytes& bytes) {
    return *std::ranges::max_element(bytes, {}, &Bytes::value_type::second);
  }

  Bytes by_client_, by_prefix_;
};

}  // namespace

void AddTenantProblems(Client& client, const ClusterFacts& facts,
                       std::vector<ClusterReport::Problem>* problems) {
  // Only the member that has refused a write knows of it.
  std::map<std::pair<std::string, std::string>, kvdpb::LimitUse> worst;
  HeaviestWriter writer;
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
    if (!client.CallEndpoint(member.endpoint, kvdpb::TopRequest(), &top).ok()) continue;
    writer.Add(top);
    if (!top.behind().empty()) problems->push_back(ProblemOfWatches(member, top));
  }
  for (ClusterReport::Problem& problem : *problems) {
    if (problem.code == "archiveNearlyFull") problem.what += writer.Describe();
  }
  for (const auto& [subject, use] : worst) {
    if (use.state() != kvdpb::LimitUse::OK) problems->push_back(ProblemOfLimit(use));
  }
}

}  // namespace kvd::ctl
