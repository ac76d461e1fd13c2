// member replace, recover: changes in several steps. An interruption after any step is safe.
#include <algorithm>
#include <filesystem>
#include <optional>
#include <system_error>

#include "absl/strings/str_join.h"
#include "absl/strings/str_replace.h"
#include "absl/strings/str_split.h"
#include "absl/time/clock.h"
#include "base/shell_word.h"
#include "base/steady_time.h"
#include "base/strings.h"
#include "command.h"
#include "etcdserverpb/rpc.pb.h"
#include "go_format.h"
#include "kvdpb/care.pb.h"
#include "members/data_renaming.h"
#include "members/member_changes.h"
#include "members/member_names.h"
#include "members/member_role.h"
#include "members/obstacle.h"
#include "server/config/kubeadm.h"
#include "server/config/url.h"
#include "server/membership/member_files.h"
#include "status/cluster_facts.h"

namespace kvd::ctl {
namespace {

using etcdserverpb::Member;
using etcdserverpb::MemberListResponse;

// In double quotes, as both a shell and systemd read them.
std::string SettingValue(const std::string& text) {
  return absl::StrReplaceAll(Quote(text), {{"$", "\\$"}, {"`", "\\`"}});
}

// What both commands tell the operator.
class Walk {
 public:
  explicit Walk(Session& session) : session_(session), changes_(session.client()) {}

  MemberChanges& changes() { return changes_; }
  std::ostream& Say() { return session_.out() << "[" << ++step_ << "] "; }
  std::ostream& Note() { return session_.out() << "    "; }
  void Flush() { session_.out().flush(); }

  // The new member gets the role of the old one.
  void SetReadReplica(bool read_replica) { read_replica_ = read_replica; }
  Status Add(const std::vector<std::string>& urls, uint64_t* id) {
    return changes_.AddLearner(urls, id, read_replica_);
  }
  Status Remove(uint64_t id) {
    Status status = changes_.Remove(id);
    if (status.ok()) session_.output().SetOne(IdNode("removedId", id));
    return status;
  }
  Exit Refused(const Status& status, const std::vector<std::string>& urls = {}) {
    return RefusedChange(session_, status, urls);
  }
  // Refuses what the cluster would refuse only after `old` is removed. `old` may be null.
  Exit CheckCanAdd(const MemberListResponse& list, const Member* old, const std::vector<std::string>& urls) {
    if (const absl::Status valid = server::ParseUrls(urls).status(); !valid.ok())
      return Fail(kExitBadArgs, base::StrCat("--peer-urls: ", valid.message()));
    for (const std::string& url : urls) {
      if (const Member* owner = MemberChanges::FindByUrls(list, {url}); owner != nullptr && owner != old)
        return Fail(kExitBadArgs, base::StrCat("member ", Hex(owner->id()), " has the peer URL ", url,
                                               "; nothing has changed"));
    }
    std::vector<std::string> learners;
    for (const Member& member : list.members()) {
      if (&member != old && member.islearner() && !IsReadReplica(member))
        learners.push_back(Hex(member.id()));
    }
    if (read_replica_ || learners.empty() || learners.size() < MaxLearners()) return Success();
    return Fail(kExitError,
                base::StrCat("too many learner members: --max-learners allows none beside ",
                             absl::StrJoin(learners, ", "),
                             "; nothing has changed. Run `kvctl member promote ", learners[0],
                             "` when that learner has caught up, or remove it. Then run this command again"));
  }

  // The command that adds a member which is removed already.
  std::string CommandToGoOn(const std::string& name, const std::vector<std::string>& urls) const {
    return base::StrCat("`kvctl member recover ", base::ShellWord(name),
                        " --peer-urls=", base::ShellWord(absl::StrJoin(urls, ",")),
                        read_replica_ ? " --read-replica`" : "`");
  }

  const char* role() const { return read_replica_ ? "a read replica" : "a learner"; }
  const char* duty() const { return read_replica_ ? "serves" : "votes"; }

  // Waits until the new member has started and caught up with the leader, and makes a learner a voter.
  Exit Finish(uint64_t id, const std::vector<std::string>& urls, absl::Time deadline) {
    if (read_replica_) return changes_.AwaitStart(urls, deadline);
    const Exit promoted = changes_.Promote(id, deadline, [this](const std::string& reason) {
      Note() << "waiting: " << reason << "\n";
      Flush();
    });
    // A member that was added as a voter needs no promotion, and may not have started.
    return promoted.ok() ? changes_.AwaitStart(urls, deadline) : promoted;
  }

  // Prints how to start the member `id`.
  void ShowStart(const MemberListResponse& list, uint64_t id, const std::string& name,
                 const std::vector<std::string>& urls) {
    const std::string cluster = MemberChanges::InitialCluster(list.members(), id, name);
    session_.output().Set({Node::Text("name", name), IdNode("id", id), TextsNode("peerUrls", urls),
                           BoolNode("readReplica", read_replica_), Node::Text("initialCluster", cluster)});
    session_.out() << "    ETCD_NAME=" << SettingValue(name)
                   << "\n    ETCD_INITIAL_CLUSTER=" << SettingValue(cluster)
                   << "\n    ETCD_INITIAL_ADVERTISE_PEER_URLS=" << SettingValue(absl::StrJoin(urls, ","))
                   << "\n    ETCD_INITIAL_CLUSTER_STATE=\"existing\"\n";
    if (read_replica_) session_.out() << "    ETCD_READ_REPLICA=\"true\"\n";
    Note() << "leave out its settings for discovery, if it has any\n";
    if (server::IsUnderKubeadm()) Note() << server::kKubeadmAdvice << "\n";
    Flush();
  }

 private:
  // Members of etcd do not report it, and have a default of 1.
  size_t MaxLearners() {
    for (const std::string& endpoint : session_.client().endpoints()) {
      const kvdpb::ProblemsResponse all = AskProblems(session_.client(), endpoint);
      for (const kvdpb::Report& report : all.reports()) {
        if (report.details().has_max_learners()) return report.details().max_learners();
      }
    }
    return 1;
  }

  Session& session_;
  MemberChanges changes_;
  int step_ = 0;
  bool read_replica_ = false;
};

std::vector<std::string> SplitUrls(const std::string& text) {
  return absl::StrSplit(text, ',', absl::SkipEmpty());
}

// Replaces an old member, which may be dead, by a new one. The cluster never has fewer running voters than before:
// the new member is added as a learner, and the old one is removed when the new one is a voter.
class ReplaceCommand final : public Command {
 public:
  void DefineFlags(FlagSet& flags) override {
    flags.String("peer-urls", &peer_urls_, "peer URLs of the new member, separated by commas");
    flags.String("name", &name_,
                 "name of the new member, for the settings shown; default: that of the old one");
    flags.Duration("wait", &wait_, "how long to wait until the new member has caught up");
  }

  Exit Run(Session& session, const std::vector<std::string>& args) override {
    if (args.size() != 1) return Fail(kExitBadArgs, "member replace needs the name or ID of the old member");
    const std::vector<std::string> urls = SplitUrls(peer_urls_);
    if (urls.empty()) return Fail(kExitBadArgs, "member peer urls not provided");
    Walk walk(session);
    MemberListResponse list;
    if (Status status = walk.changes().List(&list); !status.ok()) return FailedCall(status);
    // After an interruption the new member may run under the name of the old one.
    const Member* added = MemberChanges::FindByUrls(list, urls);
    const Member* old = nullptr;
    if (Exit exit = FindMember(list, args[0], &old, added); !exit.ok()) return exit;
    if (old == nullptr || old == added) return GoOnWithoutOld(session, walk, list, args[0], urls);
    if (added != nullptr && IsReadReplica(*added) != IsReadReplica(*old)) {
      return Fail(kExitBadArgs, base::StrCat("member ", Hex(added->id()), " has these peer URLs; it is a ",
                                             RoleName(*added), ", and the old member is a ", RoleName(*old)));
    }
    walk.SetReadReplica(IsReadReplica(*old));
    const uint64_t old_id = old->id();
    uint64_t new_id = added == nullptr ? 0 : added->id();
    const std::string name = name_.empty() ? old->name() : name_;

    // An interrupted run can leave a voter at these URLs. Only the old name tells it from any other voter.
    if (added != nullptr && !added->islearner() &&
        (name.empty() || added->name() != name || name != old->name())) {
      return Fail(kExitBadArgs, base::StrCat("the voter ", Hex(new_id), " (", added->name(),
                                             ") has these peer URLs. If it is ",
                                             "the new member and runs, use `member remove` for the old one"));
    }

    // After an interruption, the next run continues here.
    bool is_removed = false;
    if (new_id == 0) {
      Status status = walk.Add(urls, &new_id);
      // As etcd does, a cluster of three refuses even a learner while one voter is down.
      if (ErrorOf(status) == Error::kUnhealthy && !old->islearner() && !RespondingUrl(session, *old)) {
        if (Exit exit = walk.CheckCanAdd(list, old, urls); !exit.ok()) return exit;
        walk.Say() << "member " << Hex(old_id)
                   << " is down, and is removed first. After an interruption, go on with "
                   << walk.CommandToGoOn(name, urls) << "\n";
        walk.Flush();
        if (status = walk.Remove(old_id); !status.ok()) return walk.Refused(status);
        is_removed = true;
        status = walk.Add(urls, &new_id);
      }
      if (status.ok()) status = walk.changes().List(&list);
      if (!status.ok()) return walk.Refused(status, urls);
    }
    if (Exit exit = AwaitNew(walk, list, new_id, name, urls); !exit.ok() || is_removed) return exit;
    if (Status status = walk.Remove(old_id); !status.ok()) return walk.Refused(status);
    walk.Say() << "member " << Hex(old_id) << " is removed\n";
    return Success();
  }

 private:
  Exit AwaitNew(Walk& walk, const MemberListResponse& list, uint64_t id, const std::string& name,
                const std::vector<std::string>& urls) const {
    const Member* const added = MemberChanges::FindByUrls(list, urls);
    if (added != nullptr && (!added->islearner() || IsReadReplica(*added)) && !added->name().empty()) {
      walk.Say() << "member " << Hex(id) << " has joined already, as:\n";
    } else {
      walk.Say() << "member " << Hex(id) << " is added as " << walk.role()
                 << "; start it now, with an empty data directory, as:\n";
    }
    walk.ShowStart(list, id, name, urls);
    if (Exit exit = walk.Finish(id, urls, base::SteadyNow() + wait_); !exit.ok()) return exit;
    walk.Say() << "member " << Hex(id) << " has caught up and " << walk.duty() << "\n";
    walk.Flush();
    return Success();
  }

  // An earlier run may have removed the old member, whose name the new one may have by now.
  Exit GoOnWithoutOld(Session& session, Walk& walk, const MemberListResponse& list, const std::string& which,
                      const std::vector<std::string>& urls) const {
    const Member* const added = MemberChanges::FindByUrls(list, urls);
    const std::string name = name_.empty() ? which : name_;
    if (added == nullptr) {
      return Fail(kExitError, base::StrCat(NoSuchMemberText(list, which),
                                           ". If an interrupted run has removed it, go on with ",
                                           walk.CommandToGoOn(name, urls)));
    }
    const bool runs = RespondingUrl(session, *added).has_value();
    if (which == Hex(added->id()) || (which == added->name() && !runs))
      return Fail(kExitBadArgs,
                  "the old member has these peer URLs. If its data are lost, use `member recover`");
    const bool is_in_place = !added->name().empty() && (!added->islearner() || IsReadReplica(*added));
    // A mistyped name looks the same, unless the new member has it. Two voters are left if the old one was dead.
    const bool is_half_done = !is_in_place && !IsReadReplica(*added) && (runs || added->name().empty()) &&
                              std::ranges::count(list.members(), false, &Member::islearner) == 2;
    // A finished replacement under the old name looks like the old member with its own URLs.
    if (!is_half_done && (is_in_place || which != added->name() || name != which)) {
      return Fail(which == added->name() ? kExitBadArgs : kExitError,
                  base::StrCat(which == added->name() ? "no other member is named " + Quote(which)
                                                      : NoSuchMemberText(list, which),
                               ". Nothing has changed. The ", RoleName(*added), " ", Hex(added->id()),
                               " has these peer URLs. ",
                               is_in_place ? "If an earlier run has put it there, the replacement is complete"
                                           : "If the old member is removed already, go on with " +
                                                 walk.CommandToGoOn(name, urls)));
    }
    session.err() << "Warning: there is no old member " << Quote(which) << ", so this run removes none\n";
    walk.SetReadReplica(IsReadReplica(*added));
    return AwaitNew(walk, list, added->id(), added->name().empty() ? name : added->name(), urls);
  }

  std::string peer_urls_, name_;
  absl::Duration wait_ = absl::Minutes(10);
};

// Recovers a member whose data are lost or damaged. It keeps its name and URLs and gets a new ID, because
// with the old one it could vote twice.
class RecoverCommand final : public Command {
 public:
  void DefineFlags(FlagSet& flags) override {
    flags.String("peer-urls", &peer_urls_, "the member's peer URLs; default: those it has");
    flags.String("data-dir", &data_dir_,
                 "on the member's machine: its data directory, whose old data are renamed");
    flags.String("wal-dir", &wal_dir_, "the member's --wal-dir, if it has one; its old log is renamed too");
    flags.Bool("read-replica", &read_replica_,
               "for a member that is not listed any more: add it as a read replica");
    flags.Duration("wait", &wait_, "how long to wait until the member has caught up");
  }

  Exit Run(Session& session, const std::vector<std::string>& args) override {
    if (args.size() != 1) return Fail(kExitBadArgs, "member recover needs the name or ID of the member");
    if (data_dir_.empty() && !wal_dir_.empty()) return Fail(kExitBadArgs, "--wal-dir needs --data-dir");
    if (const absl::Status checked = CheckIsNoParentOfMembers(data_dir_); !checked.ok())
      return Fail(kExitError, std::string(checked.message()));
    Walk walk(session);
    MemberListResponse list;
    if (Status status = walk.changes().List(&list); !status.ok()) return FailedCall(status);
    std::vector<std::string> urls = SplitUrls(peer_urls_);
    const Member* member = nullptr;
    if (Exit exit = FindMember(list, args[0], &member); !exit.ok()) return exit;
    std::string name = args[0];
    if (member == nullptr && urls.empty()) FindEarlierRun(list, &name, &urls);
    if (member == nullptr && !urls.empty()) member = MemberChanges::FindByUrls(list, urls);
    if (Exit exit = ChooseRole(walk, member); !exit.ok()) return exit;
    std::optional<uint64_t> id;
    const std::optional<std::string> runs_at =
        member != nullptr ? RespondingUrl(session, *member) : std::nullopt;
    // Every machine has the same path, so on the wrong machine it is that of a healthy member.
    const bool in_use = !data_dir_.empty() && IsInUse(data_dir_, wal_dir_);
    const bool is_starting = member != nullptr && member->name().empty();
    if (in_use && !runs_at && !is_starting) {
      return Fail(kExitError,
                  base::StrCat("a member runs on ", data_dir_, ". If it is ", name,
                               ", stop it first; otherwise run this command on the machine of ", name));
    }
    // If that other member runs elsewhere, the directory is only a copy of its disk.
    const auto owner = std::ranges::find(list.members(), OwnerOfData(data_dir_), &Member::id);
    if (owner != list.members().end() && &*owner != member && !in_use && !RespondingUrl(session, *owner)) {
      return Fail(kExitError,
                  base::StrCat(data_dir_, " has the data of ", NameAndId(*owner),
                               ", which is down; nothing has changed. Run this command on the machine of ",
                               name, ". If those data are a copy, move them away first"));
    }
    if (member != nullptr) {
      if (!member->name().empty()) name = member->name();
      if (urls.empty()) urls.assign(member->peerurls().begin(), member->peerurls().end());
    } else if (urls.empty()) {
      return NoSuchMember(list, name);
    }
    // A member that runs or is about to start is not replaced.
    if (!runs_at && !is_starting) {
      if (Exit exit = walk.CheckCanAdd(list, member, urls); !exit.ok()) return exit;
    }
    if (member != nullptr) {
      if (Exit exit = RemoveOld(walk, *member, runs_at, &id); !exit.ok()) return exit;
    }
    // After an interruption, the directory may be that of the new learner.
    if (!runs_at && !in_use) {
      if (Exit exit = RenameOwnData(walk); !exit.ok()) return exit;
    }
    if (!id.has_value()) {
      if (Status status = walk.Add(urls, &id.emplace()); !status.ok()) {
        walk.Note() << name << " is not added. Correct the error below, and go on with "
                    << walk.CommandToGoOn(name, urls) << "\n";
        walk.Flush();
        return walk.Refused(status, urls);
      }
      walk.Say() << "member " << Hex(*id) << " (" << name << ") is added as " << walk.role() << "\n";
    }
    if (Status status = walk.changes().List(&list); !status.ok()) return FailedCall(status);
    walk.Say() << "start " << name << " now, with an empty data directory, as:\n";
    walk.ShowStart(list, *id, name, urls);
    if (Exit exit = walk.Finish(*id, urls, base::SteadyNow() + wait_); !exit.ok()) {
      // The cluster knows the name only once the member has started.
      return Fail(exit.code,
                  base::StrCat(exit.message, "\nUntil it has started, use ", walk.CommandToGoOn(name, urls)));
    }
    walk.Say() << "member " << Hex(*id) << " (" << name << ") has caught up and " << walk.duty() << "\n";
    walk.Note() << "if it was restored alone or has begun empty, restart its clients, such as its API "
                   "server: their caches have those other data\n";
    return Success();
  }

 private:
  // The cluster learns the name of a member only at its start. So a repetition finds the member in the data that the first
  // run has renamed. A member that was removed on purpose has none. Changes nothing if there is no such trace.
  void FindEarlierRun(const MemberListResponse& list, std::string* name, std::vector<std::string>* urls) {
    if (HasMemberData(data_dir_) && !IsInUse(data_dir_, wal_dir_)) return;
    std::vector<server::Member> owners = OwnersOfRenamedData(data_dir_, list.header().cluster_id());
    std::erase_if(owners,
                  [name](const server::Member& one) { return one.name != *name && Hex(one.id) != *name; });
    const auto has_moved = [&owners](const server::Member& one) {
      return one.peer_urls != owners[0].peer_urls;
    };
    if (owners.empty() || std::ranges::any_of(owners, has_moved)) return;
    const Member* const taken = MemberChanges::FindByUrls(list, owners[0].peer_urls);
    if (taken != nullptr && !(taken->islearner() && taken->name().empty())) return;
    *name = owners[0].name;
    *urls = owners[0].peer_urls;
    read_replica_ = read_replica_ || owners[0].is_read_replica;
  }

  // A learner without a name may be that of another machine, so only the operator can choose it.
  static Exit NoSuchMember(const MemberListResponse& list, const std::string& name) {
    std::string text = base::StrCat("there is no member ", Quote(name),
                                    "; give its --peer-urls to add it, and --read-replica if it was one");
    for (const Member& member : list.members()) {
      if (!member.islearner() || !member.name().empty()) continue;
      base::StrAppend(
          &text, ". If an interrupted run has added it as ", Hex(member.id()),
          ", repeat that with --peer-urls=", base::ShellWord(absl::StrJoin(member.peerurls(), ",")));
    }
    return Fail(kExitBadArgs, text);
  }

  // `member` is null if an interrupted run has removed it.
  Exit ChooseRole(Walk& walk, const Member* member) const {
    if (member == nullptr) {
      walk.SetReadReplica(read_replica_);
      return read_replica_ ? walk.changes().CheckKnowsReadReplicas() : Success();
    }
    if (read_replica_ && !IsReadReplica(*member)) {
      return Fail(kExitBadArgs, base::StrCat("member ", Hex(member->id()), " is a ", RoleName(*member),
                                             "; omit --read-replica"));
    }
    walk.SetReadReplica(IsReadReplica(*member));
    return Success();
  }

  // Removes the old member. If it is a learner that an earlier run has added, keeps it and sets *keep to its
  // ID.
  static Exit RemoveOld(Walk& walk, const Member& member, const std::optional<std::string>& runs_at,
                        std::optional<uint64_t>* keep) {
    // A learner that has stopped cannot start again under its ID without its data.
    const bool keeps = (member.islearner() && !IsReadReplica(member) && runs_at) || member.name().empty();
    if (!keeps && runs_at) {
      return Fail(kExitError, base::StrCat("member ", Hex(member.id()), " (", member.name(),
                                           ") is running and responds at ", *runs_at, "; stop it first"));
    }
    // The alarm would outlive the member's data, and under it every member may refuse writes.
    bool had_alarm = false;
    if (Status status = walk.changes().ClearCorrupt(member.id(), &had_alarm); !status.ok())
      return FailedCall(status);
    if (had_alarm) {
      walk.Say() << "the alarm CORRUPT of member " << Hex(member.id()) << " is disarmed\n";
      walk.Flush();
    }
    if (keeps) {
      *keep = member.id();
      return Success();
    }
    if (Status status = walk.Remove(member.id()); !status.ok()) return walk.Refused(status);
    walk.Say() << "member " << Hex(member.id()) << " (" << member.name() << ") is removed\n";
    walk.Flush();
    return Success();
  }

  // The old data are moved and not deleted, because the operator may need them.
  Exit RenameOwnData(Walk& walk) const {
    std::error_code ignored;
    const bool has_log =
        !data_dir_.empty() &&
        std::filesystem::exists(server::MemberPath(data_dir_, server::file_name::kLog), ignored);
    if (data_dir_.empty()) {
      walk.Say() << "rename its old data, on the machine of that member: mv -T --backup=numbered "
                    "DATA-DIR/member DATA-DIR/member.broken\n";
    } else if (Exit exit = Report(walk, RenameData(data_dir_)); !exit.ok()) {
      return exit;
    }
    if (!wal_dir_.empty()) return Report(walk, RenameLog(wal_dir_));
    if (!has_log) walk.Note() << "if it has a --wal-dir, move the files out of that directory too\n";
    walk.Flush();
    return Success();
  }

  static Exit Report(Walk& walk, const absl::StatusOr<std::string>& moved) {
    if (!moved.ok()) return Fail(kExitIo, std::string(moved.status().message()));
    if (!moved->empty()) walk.Say() << *moved << "\n";
    walk.Flush();
    return Success();
  }

  std::string peer_urls_, data_dir_, wal_dir_;
  bool read_replica_ = false;
  absl::Duration wait_ = absl::Minutes(10);
};

}  // namespace

std::vector<CommandEntry> MemberWalkCommands() {
  return {
      {"member recover", "MEMBER",
       "bring back a member that has lost its data: remove it, add it again, and promote it",
       [] { return std::make_unique<RecoverCommand>(); }},
      {"member replace", "MEMBER",
       "put a new member in the place of an old one: add and promote it, and remove the old one",
       [] { return std::make_unique<ReplaceCommand>(); }},
  };
}

}  // namespace kvd::ctl
