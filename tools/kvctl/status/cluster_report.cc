#include "status/cluster_report.h"

#include <algorithm>

#include "absl/strings/ascii.h"
#include "absl/strings/str_cat.h"
#include "base/log.h"
#include "command_output.h"
#include "go_format.h"
#include "server/config/kubeadm.h"
#include "status/leader_facts.h"

namespace kvd::ctl {
namespace {

std::string RoleOf(const MemberFacts& member) {
  if (!member.status) return "no response";
  if (member.is_read_replica) return "read replica";
  if (member.is_learner) return "learner";
  return member.status->leader() == member.id ? "leader" : "follower";
}

Node StatusOfMember(const MemberFacts& member) {
  const etcdserverpb::StatusResponse status = member.status.value_or(etcdserverpb::StatusResponse());
  const auto figure = [&member](std::string_view name, int64_t value) {
    return member.status ? Node::Number(name, value) : NullNode(name);
  };
  const std::optional<uint64_t> priority = LeaderPriorityOf(member);
  return Node::Map(
      "", {Node::Text("name", NameOf(member)), IdNode("id", member.id),
           TextOrNull("endpoint", member.endpoint), TextsNode("peerUrls", member.peer_urls),
           Node::Text("role", RoleForScripts(member)), BoolNode("responds", member.status.has_value()),
           BoolNode("leader", status.leader() == member.id), TextOrNull("version", status.version()),
           TextOrNull("program", member.program), figure("bytes", status.dbsize()),
           figure("revision", status.header().revision()), IdNode("history", member.epoch),
           priority ? CountNode("leaderPriority", *priority) : NullNode("leaderPriority")});
}

void PrintColumns(std::vector<std::vector<std::string>> rows, std::ostream& out) {
  for (std::vector<std::string>& row : rows) std::ranges::transform(row, row.begin(), Printable);
  std::vector<size_t> widths(rows.front().size());
  for (const std::vector<std::string>& row : rows) {
    for (size_t i = 0; i < row.size(); ++i) widths[i] = std::max(widths[i], row[i].size());
  }
  for (const std::vector<std::string>& row : rows) {
    std::string line;
    for (size_t i = 0; i < row.size(); ++i) {
      absl::StrAppend(&line, "  ", row[i], std::string(widths[i] - row[i].size(), ' '));
    }
    out << absl::StripTrailingAsciiWhitespace(line) << "\n";
  }
}

}  // namespace

const char* RoleForScripts(const MemberFacts& member) {
  return member.is_read_replica ? "readReplica" : member.is_learner ? "learner" : "voter";
}

void Print(const ClusterFacts& facts, const ClusterReport& report, std::ostream& out) {
  // Scripts compare the first line, find the table in the third, and take the epoch from the end of a line.
  out << report.summary << "\n";
  if (const std::optional<size_t> spare = report.spare_voters) {
    out << (*spare == 0 ? "It does not survive the failure of another voter."
                        : absl::StrCat("It survives the failure of ", *spare, " more ",
                                       *spare > 1 ? "voters." : "voter."));
  }
  out << "\n";
  std::vector<std::vector<std::string>> rows = {
      {"name", "endpoint", "role", "version", "data", "revision", "program", "ID", "history"}};
  for (const MemberFacts& member : facts.members) {
    const bool answers = member.status.has_value();
    rows.push_back({NameOf(member), member.endpoint, RoleOf(member), answers ? member.status->version() : "",
                    answers ? HumanBytes(static_cast<uint64_t>(member.status->dbsize())) : "",
                    answers ? std::to_string(member.status->header().revision()) : "", member.program,
                    base::HexId(member.id), member.epoch == 0 ? "" : base::HexId(member.epoch)});
  }
  PrintColumns(std::move(rows), out);
  if (report.copies_are_back) out << "\nAll copies of the data are back since the last recovery.\n";
  for (const ClusterReport::Problem& problem : report.problems) {
    out << "\n" << Printable(problem.what) << "\n  " << Printable(problem.next) << "\n";
  }
  const auto needs_recipe = [](const ClusterReport::Problem& problem) {
    return problem.code == "noQuorum" || problem.code == "memberUnreachable" ||
           problem.code == "votersMissing";
  };
  if (std::ranges::any_of(report.problems, needs_recipe) && server::IsUnderKubeadm())
    out << "\n" << server::kKubeadmAdvice << ".\n";
}

std::vector<Node> StatusFields(const ClusterFacts& facts, const ClusterReport& report) {
  Node members = Node::List("members"), problems = Node::List("problems");
  for (const MemberFacts& member : facts.members) members.Add(StatusOfMember(member));
  for (const ClusterReport::Problem& problem : report.problems) {
    const auto member = std::ranges::find(facts.members, problem.member, &MemberFacts::id);
    problems.Add(
        Node::Map("", {Node::Text("code", problem.code), Node::Text("state", StateName(problem.state)),
                       TextOrNull("member", member == facts.members.end() ? "" : NameOf(*member)),
                       IdNode("memberId", problem.member), Node::Text("message", problem.what),
                       Node::Text("advice", problem.next)}));
  }
  return {Node::Text("state", facts.members.empty() ? "unknown" : StateName(report.state)),
          Node::Text("summary", report.summary),
          report.spare_voters ? CountNode("spareVoters", *report.spare_voters) : NullNode("spareVoters"),
          BoolNode("copiesAreBack", report.copies_are_back),
          std::move(members),
          std::move(problems)};
}

}  // namespace kvd::ctl
