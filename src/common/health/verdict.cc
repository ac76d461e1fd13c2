#include "common/health/verdict.h"

#include <algorithm>
#include <map>
#include <set>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "absl/strings/str_join.h"
#include "base/human_bytes.h"
#include "base/log.h"
#include "common/errors/error.h"
#include "common/formats/epoch_id.h"
#include "common/formats/member_word.h"

namespace kvd::health {
namespace {

// A member that lacks more log entries than this is behind. A smaller gap is only the delay of a message.
constexpr uint64_t kManyEntries = 5000;
constexpr double kQuotaWarning = 0.8;

class Judgement {
 public:
  explicit Judgement(const ClusterFacts& facts) : facts_(facts) {
    for (const MemberFacts& member : facts.members) {
      members_in_file_ = std::max(members_in_file_, member.members_in_file);
      awaited_voters_ = std::max(awaited_voters_, member.awaited_voters);
      former_voters_ = std::max(former_voters_, member.former_voters);
      is_recovered_ |= GenerationOf(member.epoch) > 1;
      if (member.is_learner) continue;
      ++voters_;
      if (member.status) ++answering_voters_;
    }
  }

  ClusterReport Make() {
    CheckEpochs();
    CheckService();
    CheckWrites();
    CheckAlarms();
    for (const ClusterReport::Problem& problem : facts_.waiting)
      Add(problem.code, kWholeCluster, State::kNeedsAttention, problem.what, problem.next);
    CheckMembers();
    CountSpareVoters();
    CheckVoters();
    CheckFile();
    CheckSpace();
    CheckVersions();
    CheckSettings();
    Summarize();
    return std::move(report_);
  }

 private:
  using State = ClusterReport::State;

  static constexpr uint64_t kWholeCluster = 0;

  void Add(std::string code, uint64_t member, State state, std::string what, std::string next) {
    report_.state = std::max(report_.state, state);
    report_.problems.push_back({std::move(what), std::move(next), std::move(code), member, state});
  }

  bool HasFile() const { return members_in_file_ > 0 || !facts_.listed_peers.empty(); }

  // Each change of the members or of the keys needs a quorum. Without one, its command would only time out.
  std::string WithQuorum(std::string advice, const char* otherwise = "Bring the quorum back first.") const {
    return has_quorum_ ? std::move(advice) : otherwise;
  }

  // How a stopped member gets new data.
  std::string Recover(const std::string& member) const {
    return HasFile() ? "follow \"A disk is lost\" in docs/recovery.md"
                     : absl::StrCat("`kvctl member recover ", member, "`");
  }

  // Members of different epochs refuse one another. A client that reaches both gets different data.
  void CheckEpochs() {
    std::map<uint64_t, std::vector<std::string>> names;
    for (const auto* members : {&facts_.members, &facts_.unlisted}) {
      for (const MemberFacts& member : *members) {
        if (member.epoch != 0) names[member.epoch].push_back(NameOf(member));
      }
    }
    if (names.size() <= 1) {
      if (facts_.refuser == 0) return;
      return Add("historiesDiffer", facts_.refuser, State::kNeedsAttention,
                 "A member is refused, because it has another history (cluster epoch) or has lost its log.",
                 "See \"Members of another epoch\" in docs/troubleshooting.md.");
    }
    std::vector<std::string> groups;
    groups.reserve(names.size());
    for (const auto& [epoch, members] : names) {
      groups.push_back(absl::StrCat(base::HexId(epoch), " (", absl::StrJoin(members, ", "), ")"));
    }
    Add("historiesDiffer", kWholeCluster, State::kDown,
        absl::StrCat("The members are of different histories (cluster epochs), and have different data: ",
                     absl::StrJoin(groups, ", "), "."),
        absl::StrCat(
            "Only some of them were restored, have failed over, or were started with --force-new-cluster. "
            "Save a backup of each side with `kvctl snapshot save`. Stop those with the wrong data, then ",
            Recover("NAME"), " for each."));
  }

  void CheckService() {
    if (2 * answering_voters_ <= voters_) {
      has_quorum_ = false;
      Add("noQuorum", kWholeCluster, State::kDown,
          absl::StrCat("Only ", answering_voters_, " of ", voters_,
                       " voting members respond, and a majority is needed to write."),
          "Start the others. If a majority is lost for ever, or has lost its data, run `kvctl failover`.");
    } else if (!facts_.read_error.empty()) {
      has_quorum_ = ErrorFromText(facts_.read_error) == Error::kOutOfService;
      Add("readFailed", kWholeCluster, State::kDown,
          absl::StrCat("The members respond, but not to a read that needs a majority: ", facts_.read_error),
          has_quorum_ ? "The problems of the members name the cause."
                      : "Look at the members' logs: they name the peers that they cannot reach.");
    }
  }

  // Null for etcd.
  const kvdpb::Details* DetailsOf(const MemberFacts& member) const {
    const auto report = facts_.reports.find(member.id);
    return report != facts_.reports.end() && report->second.has_details() ? &report->second.details()
                                                                          : nullptr;
  }

  // A read needs no disk, so it does not show this.
  void CheckWrites() {
    if (report_.state == State::kDown) return;
    size_t logs = 0, takers = 0;
    for (const MemberFacts& member : facts_.members) {
      const kvdpb::Details* const details = DetailsOf(member);
      if (member.is_learner || (!member.status && details == nullptr)) continue;
      if (details == nullptr || details->log_works()) ++logs;
      if (details == nullptr || details->takes_writes()) ++takers;
    }
    if (2 * logs > voters_ && takers > 0) return;
    has_quorum_ = 2 * logs > voters_;
    Add("writesFail", kWholeCluster, State::kDown,
        takers == 0 ? "No voter takes writes."
                    : absl::StrCat("Only ", logs, " of ", voters_,
                                   " voters can write their log, and a majority is needed to write."),
        "The problems of the members name the cause.");
  }

  void CheckAlarms() {
    if (!facts_.alarms_error.empty() && report_.state != State::kDown) {
      Add("stateUnknown", kWholeCluster, State::kNeedsAttention,
          absl::StrCat("The alarms cannot be read, which needs a write to the log: ", facts_.alarms_error),
          "The problems of the members may name the cause. On a slow cluster, raise --command-timeout.");
    }
    for (const etcdserverpb::AlarmMember& alarm : facts_.alarms) {
      const std::string from = base::HexId(alarm.memberid());
      if (alarm.alarm() == etcdserverpb::CORRUPT) {
        CheckCorrupt(alarm.memberid());
      } else if (alarm.alarm() == etcdserverpb::NOSPACE) {
        Add("alarmNoSpace", alarm.memberid(), State::kDown,
            absl::StrCat("The database of member ", from, " is full: the cluster takes no writes."),
            WithQuorum("Restart the members with a larger --quota-backend-bytes, or delete keys and run "
                       "`kvctl compaction REVISION`. If the alarm stays after that, for example because its "
                       "member is down, run `kvctl alarm disarm`."));
      }
    }
  }

  // While a member with this alarm runs, all members refuse writes.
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
          WithQuorum(absl::StrCat("Stop this member, then ", recover)));
    } else {
      Add("alarmCorrupt", id, State::kNeedsAttention, absl::StrCat(what, " and has stopped."),
          WithQuorum(absl::StrCat(HasFile() ? "Now " : "Run ", recover)));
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
          Add(problem.code(), member.id, State::kNeedsAttention, problem.what(), problem.next());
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
      CheckUnread(member);
      CheckReach(member);
      if (member.status->leader() == 0) {
        Add("noLeader", member.id, State::kNeedsAttention, absl::StrCat(name, " knows no leader."),
            "Its log says which members it cannot reach.");
      }
      const uint64_t applied = member.status->raftappliedindex();
      // A member of kvd compares itself with the others, by time.
      if (DetailsOf(member) == nullptr && applied + kManyEntries < newest) {
        Add("memberBehind", member.id, State::kNeedsAttention,
            absl::StrCat(name, " is ", newest - applied, " log entries behind."),
            "If the number does not fall, look for a slow disk or errors in its log.");
      }
      if (member.is_learner && !member.is_read_replica) {
        Add("learner", member.id, State::kNeedsAttention,
            absl::StrCat(name, " is a learner: it has no vote yet."),
            HasFile() ? "It gets one when it has caught up, and the others reach its peer port."
                      : WithQuorum(absl::StrCat("When it has caught up, run `kvctl member promote ",
                                                base::HexId(member.id), "`.")));
      }
    }
  }

  void CheckUnread(const MemberFacts& member) {
    if (!member.unread.empty()) {
      Add("stateUnknown", member.id, State::kNeedsAttention,
          absl::StrCat("The problems of ", NameOf(member), " are unknown: ", member.unread),
          "Try again. If that stays, look at its log.");
    } else if (member.lacks_metrics) {
      // etcd may serve its metrics at another port, so this alone must not fail a script.
      const bool may_lack_voters = is_recovered_ && voters_ < 3 && !awaited_voters_;
      Add("stateUnknown", member.id, may_lack_voters ? State::kNeedsAttention : State::kWell,
          absl::StrCat("It is unknown whether ", NameOf(member),
                       " reaches all voters, or waits for more of them: its /metrics cannot be read."),
          "Members of etcd tell that only at /metrics of their client URL.");
    }
  }

  static bool Misses(const MemberFacts& member, const MemberFacts& peer) {
    return RespondsAsVoter(member) && RespondsAsVoter(peer) &&
           std::ranges::count(member.unreached, peer.id) > 0;
  }

  // True if it has reported that the member's new connections to the peer are refused.
  bool CheckTls(const MemberFacts& member, const MemberFacts& peer) {
    const kvdpb::Details* const details = DetailsOf(member);
    // Read replicas need not reach one another.
    if (details == nullptr || !peer.status || (member.is_read_replica && peer.is_read_replica)) return false;
    const auto found = std::ranges::find(details->tls_errors(), peer.id, &kvdpb::Details::TlsError::peer);
    if (found == details->tls_errors().end()) return false;
    const bool misses = Misses(member, peer);
    Add(misses ? "peerUnreachable" : "peerTlsFails", member.id, State::kNeedsAttention,
        absl::StrCat(NameOf(member), misses ? " cannot reach " : " cannot open a new TLS connection to ",
                     NameOf(peer), " at ", absl::StrJoin(peer.peer_urls, ","), "."),
        absl::StrCat("The connection fails with: ", found->error(),
                     ". Check the peer certificates and the trusted CAs of both members, and restart no "
                     "other member. The log of ",
                     NameOf(peer), " says why it refuses a certificate."));
    return true;
  }

  void CheckReach(const MemberFacts& member) {
    const std::string name = NameOf(member);
    for (const MemberFacts& peer : facts_.members) {
      if (CheckTls(member, peer) || !Misses(member, peer)) continue;
      Add("peerUnreachable", member.id, State::kNeedsAttention,
          absl::StrCat(name, " cannot reach ", NameOf(peer), " at ", absl::StrJoin(peer.peer_urls, ","), "."),
          WithQuorum("Check the network, or correct the URL with `kvctl member update`.",
                     "Check the network."));
    }
  }

  void CheckSilent(const MemberFacts& member) {
    const std::string name = NameOf(member);
    if (member.name.empty()) {
      // A second voter counts for the quorum only once it has started.
      const bool can_remove = has_quorum_ || (voters_ == 2 && answering_voters_ == 1);
      return Add("memberNotStarted", member.id, State::kNeedsAttention,
                 absl::StrCat("Member ", name, " was added and has never started."),
                 absl::StrCat("Start it at ", absl::StrJoin(member.peer_urls, ","),
                              can_remove ? absl::StrCat(", or run `kvctl member remove ", name, "`.") : "."));
    }
    // A member publishes its client URLs at its first start in an epoch.
    const std::string silence =
        member.endpoint.empty()
            ? absl::StrCat(name, " has not started since the cluster was founded or restored.")
        : member.error.empty()
            ? absl::StrCat(name, " does not respond at its peer URL.")
            : absl::StrCat(name, " at ", member.endpoint, " does not respond: ", member.error);
    if (member.is_read_replica) {
      return Add("readReplicaUnreachable", member.id, State::kNeedsAttention, "The read replica " + silence,
                 WithQuorum(absl::StrCat("The voters do not need it. Start it, or run `kvctl member remove ",
                                         MemberWord(name, member.id), "`.")));
    }
    const std::string replace =
        HasFile() ? absl::StrCat("`kvctl member remove ", MemberWord(name, member.id),
                                 "`, and go on with \"A machine is lost\" in docs/recovery.md.")
                  : absl::StrCat("`kvctl member replace ", MemberWord(name, member.id),
                                 " --peer-urls=URL-OF-THE-NEW-ONE`.");
    Add("memberUnreachable", member.id, State::kNeedsAttention, silence,
        facts_.reports.contains(member.id)
            ? "It runs, and other members reach it. Check that its port for clients is open."
            : "Start it. If it exits again, its log says why." +
                  WithQuorum(" If its machine is lost, run " + replace, ""));
  }

  static bool RespondsAsVoter(const MemberFacts& member) {
    if (member.is_learner || !member.status) return false;
    const uint64_t id = member.status->header().member_id();
    return id == 0 || id == member.id;
  }

  // Whether writes would go on if the quorum needed this voter.
  bool IsReliable(const MemberFacts& member) const {
    if (!RespondsAsVoter(member) || member.status->leader() == 0 || !member.unread.empty()) return false;
    const auto report = facts_.reports.find(member.id);
    if (report == facts_.reports.end()) return true;
    const kvdpb::Details* const details = DetailsOf(member);
    const bool votes_in_time =
        std::ranges::none_of(report->second.problems(), [](const kvdpb::Problem& problem) {
          return problem.code() == "slowVote" || problem.code() == "logStalled";
        });
    return report->second.serves() && votes_in_time &&
           (details == nullptr || (details->takes_writes() && details->log_works()));
  }

  // Any voter may be the one that fails, so those that count must reach one another.
  void CountSpareVoters() {
    std::vector<const MemberFacts*> reliable;
    for (const MemberFacts& member : facts_.members) {
      if (IsReliable(member)) reliable.push_back(&member);
    }
    const auto broken_links = [&reliable](const MemberFacts* member) {
      return std::ranges::count_if(reliable, [member](const MemberFacts* peer) {
        return Misses(*member, *peer) || Misses(*peer, *member);
      });
    };
    while (!reliable.empty()) {
      const auto worst = std::ranges::max_element(reliable, {}, broken_links);
      if (broken_links(*worst) == 0) break;
      reliable.erase(worst);
    }
    able_voters_ = reliable.size();
    const size_t quorum = voters_ / 2 + 1;
    const auto responding = static_cast<size_t>(std::ranges::count_if(facts_.members, RespondsAsVoter));
    if (responding >= quorum && report_.state != State::kDown)
      report_.spare_voters = std::max(able_voters_, quorum) - quorum;
  }

  void CheckVoters() {
    // A cluster may shrink on purpose, but below three voters it survives nothing.
    const size_t in_file = std::max(members_in_file_, facts_.listed_peers.size());
    const size_t awaited = is_recovered_ ? awaited_voters_.value_or(0) : 0;
    const size_t had = std::max(voters_ < 3 ? in_file : 0, awaited);
    // A single voter counts as the whole cluster only if the number of former voters is on record.
    const size_t least = former_voters_ == 1 ? 1 : 2;
    report_.copies_are_back = is_recovered_ && awaited_voters_ && voters_ >= std::max(had, least) &&
                              able_voters_ == voters_ && report_.state != State::kDown;
    const char* const add = "Add a machine: see \"More or fewer machines\" in docs/production.md.";
    if (voters_ < had) {
      const std::string rejoin = absl::StrCat(
          "Not all copies of the data are back since the last recovery. On the other machines, set the old "
          "data aside by renaming them, and start the members: see \"A disk is lost\" in docs/recovery.md. ",
          !HasFile() ? "If the cluster is smaller on purpose, take the others out of --initial-cluster, and "
                       "restart its members with --initial-cluster-state=auto."
          : voters_ < 3 ? "For new machines, see \"More or fewer machines\" in docs/production.md."
                        : "If the cluster is smaller on purpose, restart each member with the file that "
                          "`kvutl cluster-file` prints.");
      const std::string add_or_stay =
          absl::StrCat(add,
                       " If the cluster is smaller on purpose, delete the others from `members` in each "
                       "cluster file, and restart its members.");
      const auto learners =
          static_cast<size_t>(std::ranges::count_if(facts_.members, [](const MemberFacts& member) {
            return member.is_learner && !member.is_read_replica && member.status;
          }));
      const std::string next =
          voters_ + learners >= had
              ? "The missing members have joined as learners, and still need their votes."
          : is_recovered_ && awaited_voters_ != 0U ? rejoin
                                                   : add_or_stay;
      Add("votersMissing", kWholeCluster, voters_ < 3 ? State::kNeedsAttention : State::kWell,
          absl::StrCat("The cluster has not got its voters back: it has ", voters_, " of ", had, "."),
          WithQuorum(next));
    } else if (HasFile() && voters_ % 2 == 0) {
      Add("evenVoters", kWholeCluster, State::kWell,
          absl::StrCat(voters_, " voters survive no more failures than ", voters_ - 1, "."), WithQuorum(add));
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
                          base::HumanBytes(static_cast<uint64_t>(member.status->dbsize())),
                          base::HumanBytes(static_cast<uint64_t>(member.status->dbsizequota()))),
          WithQuorum("Raise --quota-backend-bytes, or delete keys and run `kvctl compaction REVISION`, "
                     "before writes are refused.",
                     "Raise --quota-backend-bytes."));
    }
  }

  void CheckVersions() {
    std::set<std::string> versions, releases;
    for (const MemberFacts& member : facts_.members) {
      if (member.status && !member.status->version().empty()) versions.insert(member.status->version());
      if (member.program.starts_with("kvd")) releases.insert(member.program);
    }
    if (versions.size() <= 1 && releases.size() <= 1) return;
    // A rolling upgrade of kvd waits for the exit code 0 before it stops the next member.
    Add("versionsDiffer", kWholeCluster, versions.size() > 1 ? State::kNeedsAttention : State::kWell,
        absl::StrCat("The members run different versions: ",
                     absl::StrJoin(versions.size() > 1 ? versions : releases, ", "), "."),
        "Finish the upgrade.");
  }

  // A rollout that changes a setting waits for the exit code 0 too. The leader reports a difference that stops the archive.
  void CheckSettings() {
    std::map<std::string, std::map<std::string, std::vector<std::string>>> names;  // by flag and value
    for (const MemberFacts& member : facts_.members) {
      const kvdpb::Details* const details = DetailsOf(member);
      if (details == nullptr) continue;
      const kvdpb::Duties& duties = details->duties();
      for (const auto& setting : duties.settings()) {
        // A read replica never leads, but admits clients by its CAs.
        if (!member.is_read_replica || setting.flag() == "cluster-file")
          names[setting.flag()][setting.value()].push_back(NameOf(member));
      }
      if (member.is_read_replica || !duties.has_target() || duties.writer() > kvdpb::Duties::FAILING ||
          details->leader() == member.id)
        continue;
      Add("archiveUnwritable", member.id, State::kWell,
          absl::StrCat(NameOf(member), " could not write the backup archive if it led",
                       duties.archive_error().empty() ? "" : ": ", duties.archive_error(), "."),
          "Check its --backup-to and --backup-encryption-key-file, and the target.");
    }
    for (const auto& [flag, values] : names) {
      if (values.size() == 1) continue;
      std::vector<std::string> groups;
      for (const auto& [value, members] : values)
        groups.push_back(absl::StrCat(value, " (", absl::StrJoin(members, ", "), ")"));
      Add("settingsDiffer", kWholeCluster, State::kWell,
          absl::StrCat("The members differ in --", flag, ": ", absl::StrJoin(groups, ", "), "."),
          "Give all members the same value, and restart those that change.");
    }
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
  size_t former_voters_ = 0;
  bool is_recovered_ = false;
  bool has_quorum_ = true;
  ClusterReport report_;
};

}  // namespace

void MemberFacts::Take(const kvdpb::Details& details) {
  program = "kvd " + details.release();
  unreached = {details.unreached().begin(), details.unreached().end()};
  members_in_file = details.members_in_file();
  awaited_voters = details.counts_voters() ? std::optional<size_t>(details.awaited_voters()) : std::nullopt;
  former_voters = details.former_voters();
}

std::string NameOf(const MemberFacts& member) {
  return member.name.empty() ? base::HexId(member.id) : member.name;
}

ClusterReport Judge(const ClusterFacts& facts) {
  return Judgement(facts).Make();
}

const char* StateName(ClusterReport::State state) {
  using State = ClusterReport::State;
  return state == State::kWell ? "healthy" : state == State::kNeedsAttention ? "needsAttention" : "down";
}

}  // namespace kvd::health
