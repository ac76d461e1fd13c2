#include "status/cluster_report.h"

#include <algorithm>
#include <map>
#include <set>

#include "absl/strings/ascii.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "absl/strings/str_join.h"
#include "base/log.h"
#include "command_output.h"
#include "go_format.h"
#include "server/errors/error.h"
#include "server/membership/history.h"
#include "server/membership/member_word.h"
#include "status/leader_facts.h"

namespace kvd::ctl {
namespace {

// A member that lacks more log entries is behind, and not only a message late.
constexpr uint64_t kManyEntries = 5000;
constexpr double kQuotaWarning = 0.8;

class Judgement {
 public:
  explicit Judgement(const ClusterFacts& facts) : facts_(facts) {
    for (const MemberFacts& member : facts.members) {
      members_in_file_ = std::max(members_in_file_, member.members_in_file);
      awaited_voters_ = std::max(awaited_voters_, member.awaited_voters);
      is_recovered_ |= server::GenerationOf(member.history) > 1;
      if (member.is_learner) continue;
      ++voters_;
      if (member.status) ++answering_voters_;
    }
  }

  ClusterReport Make() {
    CheckHistories();
    CheckService();
    CheckAlarms();
    for (const ClusterReport::Problem& problem : facts_.waiting)
      Add(problem.code, kWholeCluster, State::kNeedsAttention, problem.what, problem.next);
    CheckMembers();
    CountSpareVoters();
    CheckVoters();
    CheckFile();
    CheckSpace();
    CheckVersions();
    Summarize();
    return std::move(report_);
  }

 private:
  using State = ClusterReport::State;

  static constexpr uint64_t kWholeCluster = 0;

  static std::string CodeOf(const kvdpb::Problem& problem) {
    const std::string& code = problem.code();
    return code.empty() ? "reportedByMember" : code;
  }

  void Add(std::string code, uint64_t member, State state, std::string what, std::string next) {
    report_.state = std::max(report_.state, state);
    report_.problems.push_back({std::move(what), std::move(next), std::move(code), member, state});
  }

  bool HasFile() const { return members_in_file_ > 0 || !facts_.listed_peers.empty(); }

  // How a stopped member gets new data.
  std::string Recover(const std::string& member) const {
    return HasFile() ? "follow \"A disk is lost\" in docs/recovery.md"
                     : absl::StrCat("`kvctl member recover ", member, "`");
  }

  // Such members refuse one another. Clients that reach both get different data.
  void CheckHistories() {
    std::map<uint64_t, std::vector<std::string>> names;
    for (const auto* members : {&facts_.members, &facts_.unlisted}) {
      for (const MemberFacts& member : *members) {
        if (member.history != 0) names[member.history].push_back(NameOf(member));
      }
    }
    if (names.size() <= 1) return;
    std::vector<std::string> groups;
    groups.reserve(names.size());
    for (const auto& [history, members] : names) {
      groups.push_back(absl::StrCat(base::HexId(history), " (", absl::StrJoin(members, ", "), ")"));
    }
    Add("historiesDiffer", kWholeCluster, State::kDown,
        absl::StrCat("The members are of different histories, and have different data: ",
                     absl::StrJoin(groups, ", "), "."),
        absl::StrCat(
            "Only some of them were restored, have failed over, or were started with --force-new-cluster. "
            "Save a backup of each side with `kvctl snapshot save`. Stop those with the wrong data, then ",
            Recover("NAME"), " for each."));
  }

  void CheckService() {
    if (2 * answering_voters_ <= voters_) {
      Add("noQuorum", kWholeCluster, State::kDown,
          absl::StrCat("Only ", answering_voters_, " of ", voters_,
                       " voting members respond, and a majority is needed to write."),
          "Start the others. If a majority is lost for ever, or has lost its data, run `kvctl failover`.");
    } else if (!facts_.read_error.empty()) {
      Add("readFailed", kWholeCluster, State::kDown,
          absl::StrCat("The members respond, but not to a read that needs a majority: ", facts_.read_error),
          server::ErrorFromText(facts_.read_error) == server::Error::kOutOfService
              ? "The problems of the members name the cause."
              : "Look at the members' logs: they name the peers that they cannot reach.");
    }
  }

  void CheckAlarms() {
    for (const etcdserverpb::AlarmMember& alarm : facts_.alarms) {
      const std::string from = base::HexId(alarm.memberid());
      if (alarm.alarm() == etcdserverpb::CORRUPT) {
        CheckCorrupt(alarm.memberid());
      } else if (alarm.alarm() == etcdserverpb::NOSPACE) {
        Add("alarmNoSpace", alarm.memberid(), State::kDown,
            absl::StrCat("The database of member ", from, " is full: the cluster takes no writes."),
            "Restart the members with a larger --quota-backend-bytes; or delete keys, then `kvctl compaction "
            "REVISION`.");
      }
    }
  }

  // A member of kvd 0.3 ends when its data differ, and the others go on. A member of etcd runs on, and all
  // members refuse writes.
  void CheckCorrupt(uint64_t id) {
    if (id == 0) {
      return Add("alarmCorrupt", kWholeCluster, State::kDown,
                 "The members have different data, and no majority agrees: the cluster takes no writes.",
                 "See \"Members with different data\" in docs/troubleshooting.md.");
    }
    const auto member = std::find_if(facts_.members.begin(), facts_.members.end(),
                                     [id](const MemberFacts& facts) { return facts.id == id; });
    const std::string recover = Recover(base::HexId(id)) + ".";
    const std::string what =
        absl::StrCat("Member ", base::HexId(id), " has other data than the majority (alarm CORRUPT)");
    if (member != facts_.members.end() && member->status) {
      Add("alarmCorrupt", id, State::kDown, absl::StrCat(what, ": the cluster takes no writes."),
          absl::StrCat("Stop this member, then ", recover));
    } else {
      Add("alarmCorrupt", id, State::kNeedsAttention, absl::StrCat(what, " and has stopped."),
          absl::StrCat(HasFile() ? "Now " : "Run ", recover));
    }
  }

  void CheckMembers() {
    uint64_t newest = 0;
    for (const MemberFacts& member : facts_.members) {
      if (member.status) newest = std::max<uint64_t>(newest, member.status->raftindex());
    }
    for (const MemberFacts& member : facts_.members) {
      const std::string name = NameOf(member);
      if (const auto own = facts_.reports.find(member.id); own != facts_.reports.end()) {
        for (const kvdpb::Problem& problem : own->second.problems())
          Add(CodeOf(problem), member.id, State::kNeedsAttention, problem.what(), problem.next());
      }
      if (!member.status) {
        CheckSilent(member);
        continue;
      }
      if (const uint64_t other = member.status->header().member_id(); other != 0 && other != member.id) {
        Add("sharedClientUrl", member.id, State::kNeedsAttention,
            absl::StrCat("The state of ", name, " is unknown: member ", base::HexId(other), " responds at ",
                         member.endpoint, "."),
            "Give each member its own --advertise-client-urls.");
        continue;
      }
      CheckMetrics(member);
      if (member.status->leader() == 0) {
        Add("noLeader", member.id, State::kNeedsAttention, absl::StrCat(name, " knows no leader."),
            "Its log says which members it cannot reach.");
      }
      const uint64_t applied = member.status->raftappliedindex();
      if (applied + kManyEntries < newest) {
        Add("memberBehind", member.id, State::kNeedsAttention,
            absl::StrCat(name, " is ", newest - applied, " log entries behind."),
            "If the number does not fall, look for a slow disk or errors in its log.");
      }
      if (member.is_learner && !member.is_read_replica) {
        Add("learner", member.id, State::kNeedsAttention,
            absl::StrCat(name, " is a learner: it has no vote yet."),
            HasFile() ? "It gets one when it has caught up, and the others reach its peer port."
                      : absl::StrCat("When it has caught up: `kvctl member promote ", base::HexId(member.id),
                                     "`."));
      }
    }
  }

  void CheckMetrics(const MemberFacts& member) {
    const std::string name = NameOf(member);
    const bool reports = facts_.reports.contains(member.id);
    if (member.is_disputed && !reports) {
      Add("dataDisputed", member.id, State::kNeedsAttention,
          absl::StrCat(name, " has other data than another member, and no majority agrees."),
          "See \"Members with different data\" in docs/troubleshooting.md.");
    }
    if (member.is_damaged && !reports) {
      Add("databaseDamaged", member.id, State::kNeedsAttention,
          absl::StrCat("The database of ", name, " has a damaged file."), "Its log says what to do.");
    }
    for (const MemberFacts& peer : facts_.members) {
      if (std::find(member.unreached.begin(), member.unreached.end(), peer.id) == member.unreached.end())
        continue;
      Add("peerUnreachable", member.id, State::kNeedsAttention,
          absl::StrCat(name, " cannot reach ", NameOf(peer), " at ", absl::StrJoin(peer.peer_urls, ","), "."),
          "Check the network, or correct the URL with `kvctl member update`.");
    }
  }

  void CheckSilent(const MemberFacts& member) {
    const std::string name = NameOf(member);
    if (member.name.empty()) {
      return Add("memberNotStarted", member.id, State::kNeedsAttention,
                 absl::StrCat("Member ", name, " was added and has never started."),
                 absl::StrCat("Start it at ", absl::StrJoin(member.peer_urls, ","),
                              ", or `kvctl member remove ", name, "`."));
    }
    // A member publishes its client URLs at its first start in a history.
    const std::string silence =
        member.endpoint.empty()
            ? absl::StrCat(name, " has not started since the cluster was founded or restored.")
            : absl::StrCat(name, " at ", member.endpoint, " does not respond: ", member.error);
    if (member.is_read_replica) {
      return Add("readReplicaUnreachable", member.id, State::kNeedsAttention, "The read replica " + silence,
                 absl::StrCat("The voters do not need it. Start it, or `kvctl member remove ",
                              server::MemberWord(name, member.id), "`."));
    }
    const std::string replace =
        HasFile() ? absl::StrCat("`kvctl member remove ", server::MemberWord(name, member.id),
                                 "`, and go on with \"A machine is lost\" in docs/recovery.md.")
                  : absl::StrCat("`kvctl member replace ", server::MemberWord(name, member.id),
                                 " --peer-urls=URL-OF-THE-NEW-ONE`.");
    Add("memberUnreachable", member.id, State::kNeedsAttention, silence,
        facts_.reports.contains(member.id)
            ? "It runs, and other members reach it. Check that its port for clients is open."
            : "Start it. If it exits again, its log says why. If its machine is lost: " + replace);
  }

  static bool RespondsAsVoter(const MemberFacts& member) {
    if (member.is_learner || !member.status) return false;
    const uint64_t id = member.status->header().member_id();
    return id == 0 || id == member.id;
  }

  // Such a member may still vote. Its report does not tell whether its log takes entries.
  bool IsUnable(const MemberFacts& member) const {
    const auto report = facts_.reports.find(member.id);
    return report != facts_.reports.end() && !report->second.serves() &&
           report->second.fitness() == kvdpb::Report::UNABLE;
  }

  void CountSpareVoters() {
    size_t responding = 0;
    for (const MemberFacts& member : facts_.members) {
      if (!RespondsAsVoter(member)) continue;
      ++responding;
      if (!IsUnable(member)) ++able_voters_;
    }
    const size_t quorum = voters_ / 2 + 1;
    if (responding >= quorum && facts_.read_error.empty())
      report_.spare_voters = std::max(able_voters_, quorum) - quorum;
  }

  void CheckVoters() {
    // A cluster may shrink on purpose, but below three voters it survives nothing.
    const size_t in_file = std::max(members_in_file_, facts_.listed_peers.size());
    const size_t awaited = is_recovered_ ? awaited_voters_.value_or(0) : 0;
    const size_t had = std::max(voters_ < 3 ? in_file : 0, awaited);
    report_.copies_are_back = is_recovered_ && awaited_voters_ && voters_ >= std::max<size_t>(had, 2) &&
                              able_voters_ == voters_ && report_.state != State::kDown;
    const char* const add = "Add a machine: see \"More or fewer machines\" in docs/production.md.";
    if (voters_ < had) {
      const std::string rejoin = absl::StrCat(
          "Not all copies of the data are back since the last recovery. On the other machines, set the old "
          "data aside, and start the members: see \"A disk is lost\" in docs/recovery.md. ",
          !HasFile()    ? "If the cluster is smaller on purpose, take the others out of --initial-cluster."
          : voters_ < 3 ? "For new machines, see \"More or fewer machines\" in docs/production.md."
                        : "If the cluster is smaller on purpose, restart each member with the file that "
                          "`kvutl cluster-file` prints.");
      Add("votersMissing", kWholeCluster, voters_ < 3 ? State::kNeedsAttention : State::kWell,
          absl::StrCat("The cluster has not got its voters back: it has ", voters_, " of ", had, "."),
          is_recovered_ ? rejoin : add);
    } else if (HasFile() && voters_ % 2 == 0) {
      Add("evenVoters", kWholeCluster, State::kWell,
          absl::StrCat(voters_, " voters survive no more failures than ", voters_ - 1, "."), add);
    }
  }

  void CheckFile() {
    const auto listed =
        static_cast<size_t>(std::ranges::count_if(facts_.members, [this](const MemberFacts& member) {
          return !member.is_learner &&
                 std::ranges::find_first_of(member.peer_urls, facts_.listed_peers) != member.peer_urls.end();
        }));
    if (facts_.listed_peers.empty() || 2 * listed > voters_) return;
    Add("clusterFileOutdated", kWholeCluster, State::kWell,
        absl::StrCat("The cluster file of this machine lists only ", listed, " of the ", voters_,
                     " voters. A machine without data may not find the cluster with a copy of it."),
        "On a member, `kvutl cluster-file --output /etc/kvd/cluster.yaml` updates it without a restart.");
  }

  void CheckSpace() {
    for (const MemberFacts& member : facts_.members) {
      if (!member.status || member.status->dbsizequota() <= 0 || facts_.reports.contains(member.id)) continue;
      const double used =
          static_cast<double>(member.status->dbsize()) / static_cast<double>(member.status->dbsizequota());
      if (used < kQuotaWarning || !facts_.alarms.empty()) continue;
      Add("quotaNearlyFull", member.id, State::kNeedsAttention,
          absl::StrFormat("The database of %s is %.0f %% full (%s of %s).", NameOf(member), 100 * used,
                          HumanBytes(static_cast<uint64_t>(member.status->dbsize())),
                          HumanBytes(static_cast<uint64_t>(member.status->dbsizequota()))),
          "Raise --quota-backend-bytes, or delete keys and compact the history, before writes are refused.");
    }
  }

  void CheckVersions() {
    std::set<std::string> versions, releases;
    for (const MemberFacts& member : facts_.members) {
      if (member.status) versions.insert(member.status->version());
      if (member.program.starts_with("kvd")) releases.insert(member.program);
    }
    if (versions.size() <= 1 && releases.size() <= 1) return;
    // A rolling upgrade of kvd waits for the exit code 0 before it stops the next member.
    Add("versionsDiffer", kWholeCluster, versions.size() > 1 ? State::kNeedsAttention : State::kWell,
        absl::StrCat("The members run different versions: ",
                     absl::StrJoin(versions.size() > 1 ? versions : releases, ", "), "."),
        "Finish the upgrade.");
  }

  void Summarize() {
    switch (report_.state) {
      case State::kWell:
        report_.summary = "The cluster is healthy.";
        break;
      case State::kNeedsAttention:
        report_.summary = "The cluster works, but needs attention.";
        break;
      case State::kDown:
        report_.summary = "The cluster does not serve all requests.";
        break;
    }
  }

  const ClusterFacts& facts_;
  size_t voters_ = 0;
  size_t answering_voters_ = 0;
  size_t able_voters_ = 0;
  size_t members_in_file_ = 0;
  std::optional<size_t> awaited_voters_;
  bool is_recovered_ = false;
  ClusterReport report_;
};

std::string RoleOf(const MemberFacts& member) {
  if (!member.status) return "no response";
  if (member.is_read_replica) return "read replica";
  if (member.is_learner) return "learner";
  return member.status->leader() == member.id ? "leader" : "follower";
}

const char* StateName(ClusterReport::State state) {
  using State = ClusterReport::State;
  return state == State::kWell ? "healthy" : state == State::kNeedsAttention ? "needsAttention" : "down";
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
           figure("revision", status.header().revision()), IdNode("history", member.history),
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

std::string NameOf(const MemberFacts& member) {
  return member.name.empty() ? base::HexId(member.id) : member.name;
}

const char* RoleForScripts(const MemberFacts& member) {
  return member.is_read_replica ? "readReplica" : member.is_learner ? "learner" : "voter";
}

ClusterReport Judge(const ClusterFacts& facts) {
  return Judgement(facts).Make();
}

void Print(const ClusterFacts& facts, const ClusterReport& report, std::ostream& out) {
  // Scripts compare the first line, find the table in the third, and take the history from the end of a line.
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
                    base::HexId(member.id), member.history == 0 ? "" : base::HexId(member.history)});
  }
  PrintColumns(std::move(rows), out);
  if (report.copies_are_back) out << "\nAll copies of the data are back since the last recovery.\n";
  for (const ClusterReport::Problem& problem : report.problems) {
    out << "\n" << Printable(problem.what) << "\n  " << Printable(problem.next) << "\n";
  }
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
