// migrate: replaces the members of a running cluster one by one, from etcd to kvd or back.
#include <sys/wait.h>
#include <unistd.h>

#include <algorithm>
#include <cstdlib>
#include <map>
#include <set>

#include "absl/strings/str_join.h"
#include "absl/time/clock.h"
#include "base/shell_word.h"
#include "base/steady_time.h"
#include "base/strings.h"
#include "command.h"
#include "etcdserverpb/rpc.pb.h"
#include "go_format.h"
#include "members/member_changes.h"
#include "migrate/migrate_lock.h"
#include "migrate/migrate_observer.h"
#include "migrate/migrate_plan.h"
#include "migrate/migrate_settings.h"
#include "migrate/migrate_v2.h"
#include "process.h"
#include "server/config/config.h"
#include "server/config/url.h"
#include "server/lease/lease_record.h"
#include "server/membership/v2_store.h"
#include "status/member_page.h"
#include "table.h"

namespace kvd::ctl {
namespace {

using Kind = MigrateStep::Kind;

constexpr absl::Duration kNextLook = absl::Milliseconds(500);
// How long a member may be unhealthy before the command stops.
constexpr absl::Duration kPatience = absl::Minutes(1);
// A member has stopped for good if it does not answer for this time.
constexpr absl::Duration kQuiet = absl::Seconds(2);

struct MigrateOptions {
  ServerProgram to = ServerProgram::kKvd;
  bool dry_run = false;
  bool yes = false;
  bool drop_v2_data = false;
  std::string run;  // the command that starts a new member; empty: the operator does
  absl::Duration wait = absl::Hours(1);
};

std::string Joined(const google::protobuf::RepeatedPtrField<std::string>& urls) {
  return absl::StrJoin(urls, ",");
}

std::string HostOf(const etcdserverpb::Member& member) {
  const auto url = member.peerurls().empty() ? absl::NotFoundError("") : server::ParseUrl(member.peerurls(0));
  return url.ok() && !url->IsUnix() ? url->Hostname() : "localhost";
}

std::string WhoIsMissing(const MigrateState& state) {
  const MigrateMember* successor = state.NewMember();
  if (!state.replacement.has_value() || (successor != nullptr && !successor->listed.islearner())) {
    return "No member is missing.";
  }
  const etcdserverpb::Member& old = state.replacement->old;
  if (state.Find(old.id()) == nullptr) {
    return base::StrCat(old.name(), " is being replaced; the cluster runs on the other members.");
  }
  return base::StrCat("No member has left the cluster. If ", old.name(),
                      " has stopped, it can be started again with its old data directory.");
}

// One run of the command.
class Migration {
 public:
  Migration(Session& session, MigrateObserver& observer, const MigrateOptions& options)
      : session_(session),
        observer_(observer),
        options_(options),
        lock_(session.options(), observer, session.out()) {}

  Exit Run() {
    absl::StatusOr<MigrateState> state = observer_.Observe();
    if (!state.ok()) return Fail(kExitError, std::string(state.status().message()));
    Describe(*state);
    SetResult(*state);
    if (!state->refusal.empty()) return Fail(kExitError, state->refusal);
    if (Exit exit = CheckV2Data(*state); !exit.ok()) {
      return state->replacement.has_value() && !options_.dry_run ? Stopped(exit, *state) : exit;
    }
    if (options_.dry_run) return ShowPlan(*state);
    if (NextMigrateStep(*state, options_.to).kind == Kind::kBegin) {
      if (Exit exit = CompareData(*state); !exit.ok()) return Stopped(exit, *state);
    }
    MigrateState last = *std::move(state);
    while (true) {
      state = observer_.Observe();
      lock_.FollowObserver();
      if (state.ok() && !state->refusal.empty()) return Fail(kExitError, state->refusal);
      if (state.ok()) last = *state;
      SetResult(last);
      const MigrateStep step = state.ok()
                                   ? NextMigrateStep(last, options_.to)
                                   : MigrateStep{Kind::kWait, 0, 0, std::string(state.status().message())};
      waited_ = false;
      if (Exit exit = DoWithLock(last, step); !exit.ok()) return Stopped(exit, last);
      if (!waited_) waits_since_.reset();
      if (step.kind == Kind::kDone) return Success();
    }
  }

 private:
  std::ostream& out() { return session_.out(); }
  MemberChanges changes() { return MemberChanges(observer_.client()); }

  void Say(const std::string& text) {
    out() << text << "\n";
    out().flush();
  }

  // Says a reason once.
  void SayWaiting(const std::string& reason) {
    if (reason != waits_for_) Say("    waiting: " + reason);
    waits_for_ = reason;
  }

  // For what may pass by itself. Fails if it does not.
  Exit Wait(const std::string& reason) {
    SayWaiting(reason);
    waited_ = true;
    const absl::Time now = base::SteadyNow();
    if (!waits_since_.has_value()) waits_since_ = now;
    if (now - *waits_since_ >= kPatience) return Fail(kExitError, reason);
    absl::SleepFor(kNextLook);
    return Success();
  }

  void SetResult(const MigrateState& state) {
    Node members = Node::List("members");
    for (const MigrateMember& member : state.members) {
      members.Add(Node::Map(
          "", {Node::Text("name", member.listed.name()), IdNode("id", member.listed.id()),
               TextOrNull("program",
                          member.program == ServerProgram::kUnknown ? "" : ProgramName(member.program)),
               TextOrNull("version", member.version), TextOrNull("problem", member.problem)}));
    }
    session_.output().Set({Node::Text("to", ProgramName(options_.to)), BoolNode("dryRun", options_.dry_run),
                           TextOrNull("clusterVersion", state.version),
                           TextOrNull("replacing", state.replacement ? state.replacement->old.name() : ""),
                           std::move(members)});
  }

  void Describe(const MigrateState& state) {
    std::vector<Row> rows;
    for (const MigrateMember& member : state.members) {
      const etcdserverpb::Member& listed = member.listed;
      const bool leads = listed.id() == state.leader;
      rows.push_back({listed.name().empty() ? Hex(listed.id()) : listed.name(),
                      std::string(ProgramName(member.program)), member.version,
                      HumanBytes(static_cast<uint64_t>(member.data_bytes)), Joined(listed.clienturls()),
                      listed.islearner() ? "learner"
                      : leads            ? "leader"
                                         : "",
                      member.problem.empty() ? "healthy" : member.problem});
    }
    out() << RenderTable({"member", "program", "API", "data", "client URLs", "role", "state"}, rows);
    if (state.replacement.has_value()) {
      out() << "An earlier run has begun to replace " << state.replacement->old.name() << ".\n";
    }
    out().flush();
  }

  Exit CompareData(const MigrateState& state) {
    const auto compared = observer_.CompareData(state);
    if (!compared.ok()) return Fail(kExitError, std::string(compared.status().message()));
    if (compared->difference.empty()) {
      Say(base::StrCat("    the data of all ", state.members.size(), " members are equal at revision ",
                       compared->revision));
      return Success();
    }
    return Fail(kExitError,
                base::StrCat("the members' data differ at revision ", compared->revision, ": ",
                             compared->difference, "\nFind out which member is wrong, stop it, and run ",
                             "`kvctl member recover NAME`: it gets a new copy of the data."));
  }

  // The hashes that CompareData compares do not cover the data of the v2 API.
  Exit CheckV2Data(const MigrateState& state) {
    if (options_.to != ServerProgram::kKvd) return Success();
    const V2Findings found = FindV2Data(session_.options(), state);
    std::string note;
    if (!found.paths.empty()) {
      if (!options_.drop_v2_data)
        return Fail(kExitError, "the cluster has " + server::V2Refusal(found.paths));
      note = "The move drops these data of etcd's v2 API: " + server::DescribeV2Data(found.paths);
    } else if (found.unknown) {
      note = base::StrCat(
          "No member serves the v2 API, so it is not known whether the cluster still has data of it.\n",
          options_.drop_v2_data
              ? "A new member drops such data, and names them in its log."
              : base::StrCat("A new member that finds such data names them and exits, unless "
                             "this command has ",
                             server::kDropV2DataFlag, "."));
    }
    if (!note.empty() && note != v2_note_) Say(note);
    v2_note_ = note;
    return Success();
  }

  std::vector<std::string> FlagsOfNew(const MigrateState& state, const etcdserverpb::Member& old) const {
    std::vector<std::string> flags = StartFlags(state, old, options_.to);
    if (options_.drop_v2_data && options_.to == ServerProgram::kKvd)
      flags.emplace_back(server::kDropV2DataFlag);
    return flags;
  }

  // Only for a dry run: the operator may have corrected the flags without a restart of etcd.
  Exit CheckCommandLines(const MigrateState& state) {
    std::string problems;
    for (const MigrateMember& member : state.members) {
      if (options_.to != ServerProgram::kKvd || member.program != ServerProgram::kEtcd) continue;
      const std::string& name = member.listed.name();
      const absl::StatusOr<std::string> page = ReadPage(session_.options(), member.endpoint, "/debug/vars");
      if (!page.ok()) Say(name + ": its flags cannot be read; run `kvd --check-config` with them");
      const SettingsFindings findings = CheckEtcdCommandLine(page.value_or(""));
      for (const std::string& note : findings.notes) Say(base::StrCat(name, ": ", note));
      for (const std::string& problem : findings.problems)
        base::StrAppend(&problems, "\n  ", name, ": ", problem);
    }
    if (problems.empty()) return Success();
    return Fail(
        kExitError,
        base::StrCat("kvd would not start with the flags of the running etcd:", problems,
                     "\nIf you have corrected them, or variables complete them, run `kvd --check-config` "
                     "with those settings, and then migrate without --dry-run"));
  }

  Exit ShowPlan(const MigrateState& state) {
    const MigrateStep step = NextMigrateStep(state, options_.to);
    if (step.kind == Kind::kStop || step.kind == Kind::kWait) return Fail(kExitError, step.reason);
    if (Exit exit = CheckCommandLines(state); !exit.ok()) return exit;
    if (!state.replacement.has_value()) {
      if (Exit exit = CompareData(state); !exit.ok()) return exit;
    }
    const std::vector<const MigrateMember*> left = MembersToReplace(state, options_.to);
    Node plan = Node::List("plan");
    session_.output().SetOne(plan);
    if (left.empty() && !state.replacement.has_value()) return Finished(state);
    out() << "\nThese members would be replaced, one after the other:\n";
    for (const MigrateMember* member : left) {
      const bool is_new_member = member == state.NewMember();
      const etcdserverpb::Member& old = is_new_member ? state.replacement->old : member->listed;
      ShowStop(state, old);
      ShowStart(state, old);
      plan.Add(Node::Map("", {Node::Text("name", old.name()), Node::Text("host", HostOf(old)),
                              TextsNode("flags", FlagsOfNew(state, old))}));
    }
    session_.output().SetOne(std::move(plan));
    SayWhichEtcd(state);
    Say("Nothing has been changed.");
    return Success();
  }

  void SayWhichEtcd(const MigrateState& state) {
    if (options_.to != ServerProgram::kEtcd || state.version.empty()) return;
    Say(base::StrCat("    only etcd ", state.version,
                     " or later can join; `kvctl downgrade enable` lowers that, down to 3.5"));
  }

  // What to do on the machine of a member before it is removed, and after it has been added again.
  void ShowStop(const MigrateState& state, const etcdserverpb::Member& old) {
    int64_t bytes = 0;
    for (const MigrateMember& member : state.members) bytes = std::max(bytes, member.data_bytes);
    out() << "\n  On the machine of " << old.name() << " (" << HostOf(old) << "):\n"
          << "    stop the member, and take care that nothing starts it again;\n"
          << "    move its data directory aside, and its --wal-dir if it has one. The new one needs about "
          << HumanBytes(static_cast<uint64_t>(bytes)) << ".\n";
  }
  void ShowStart(const MigrateState& state, const etcdserverpb::Member& old) {
    out() << "\n  On the machine of " << old.name() << " (" << HostOf(old) << "):\n    start "
          << ProgramName(options_.to);
    if (options_.to == ServerProgram::kEtcd && !state.version.empty()) {
      out() << " " << state.version.substr(0, state.version.rfind('.')) << " or newer";
    }
    out() << " with an empty data directory and the flags of the old member, but with\n";
    for (const std::string& flag : FlagsOfNew(state, old)) out() << "      " << base::ShellWord(flag) << "\n";
    out() << "\n";
    out().flush();
  }

  // A run that finds nothing to do writes nothing, not even the lock.
  Exit DoWithLock(const MigrateState& state, const MigrateStep& step) {
    if (step.kind == Kind::kDone || step.kind == Kind::kStop || step.kind == Kind::kWait)
      return Do(state, step);
    MigrateLock::Verdict verdict{};
    if (const Status status = lock_.Hold(&verdict); !status.ok()) return Settled(status);
    if (verdict == MigrateLock::Verdict::kRefused) return Fail(kExitError, lock_.refusal());
    return verdict == MigrateLock::Verdict::kGoOn ? Do(state, step) : Success();
  }

  // False also if that is not known.
  bool HasLock() {
    MigrateLock::Verdict verdict{};
    return lock_.Hold(&verdict).ok() && verdict == MigrateLock::Verdict::kGoOn;
  }

  Exit Do(const MigrateState& state, const MigrateStep& step) {
    switch (step.kind) {
      case Kind::kDone:
        return Finished(state);
      case Kind::kStop:
        return Fail(kExitError, step.reason);
      case Kind::kWait:
        return Wait(step.reason);
      case Kind::kBegin:
        // Clients may have written such data since the command began.
        if (Exit exit = CheckV2Data(state); !exit.ok()) return exit;
        return Begin(state, *state.Find(step.member));
      case Kind::kForget:
        return Forget();
      case Kind::kMoveLeader:
        return MoveLeader(state, step.member, step.target);
      case Kind::kKeepVersion:
        return KeepVersion(state);
      case Kind::kStopOld:
        return StopOld(state);
      case Kind::kRemove:
        return Remove(state, step.member);
      case Kind::kDrop:
        return Drop(state, step.member);
      case Kind::kAdd:
        return Add(state);
      case Kind::kStart:
        return Start(state, step.member);
      case Kind::kPromote:
        return Promote(state, step.member);
      case Kind::kCatchUp:
        return WaitForNew(step.reason);
      case Kind::kFinish:
        return FinishMember(state);
      case Kind::kFreeVersion:
        return FreeVersion(*state.Find(step.member));
    }
    return Success();
  }

  Exit Begin(const MigrateState& state, const MigrateMember& member) {
    Say(base::StrCat("\n", member.listed.name(), ": ", ProgramName(member.program), " is replaced by ",
                     ProgramName(options_.to)));
    SayWhichEtcd(state);
    return Remember(ReplacementOf(state, member.listed, options_.to), true);
  }

  // `first`: unless another run has begun to replace a member in the meantime. Then the next look finds it.
  Exit Remember(const Replacement& replacement, bool first) {
    observer_.Trust(replacement);
    etcdserverpb::TxnRequest request;
    if (first) {
      etcdserverpb::Compare& compare = *request.add_compare();
      compare.set_target(etcdserverpb::Compare::CREATE);
      compare.set_key(std::string(kReplacementKey));
      compare.set_create_revision(0);
    }
    etcdserverpb::PutRequest& put = *request.add_success()->mutable_request_put();
    put.set_key(std::string(kReplacementKey));
    put.set_value(ReplacementToJson(replacement));
    etcdserverpb::TxnResponse response;
    return Change(request, &response);
  }

  // A member of etcd applies nothing while it hashes its data, and as the leader it renews no lease meanwhile. So a
  // comparison can outlast the lock. No member is missing now, and the run continues as a new one would.
  Exit FinishMember(const MigrateState& state) {
    Exit exit = CompareData(state);
    if (exit.ok()) exit = Forget();
    lock_.Release();
    stopped_.clear();
    started_.clear();
    dropped_ = false;
    return exit;
  }

  // Leaves a record that another run has written since the last look.
  Exit Forget() {
    deadline_.reset();
    etcdserverpb::TxnRequest request;
    etcdserverpb::Compare& compare = *request.add_compare();
    compare.set_target(etcdserverpb::Compare::MOD);
    compare.set_key(std::string(kReplacementKey));
    compare.set_mod_revision(observer_.record_revision());
    request.add_success()->mutable_request_delete_range()->set_key(std::string(kReplacementKey));
    etcdserverpb::TxnResponse response;
    return Change(request, &response);
  }

  // A call that may be made twice. If it fails, the next look at the cluster tells whether it had an effect.
  template <typename Request, typename Response>
  Exit Change(const Request& request, Response* response) {
    return Settled(observer_.client().Call(request, response, Retry::kRead));
  }
  Exit Settled(const Status& status) {
    const bool may_pass = status.code() == Code::kUnavailable || status.code() == Code::kDeadlineExceeded ||
                          IsOverloaded(status);
    if (status.ok()) return Success();
    return may_pass ? Wait(ErrorText(status)) : FailedCall(status);
  }

  Exit MoveLeader(const MigrateState& state, uint64_t from, uint64_t to) {
    etcdserverpb::MoveLeaderRequest request;
    request.set_targetid(to);
    etcdserverpb::MoveLeaderResponse response;
    const Status status = observer_.client().CallEndpoint(state.Find(from)->endpoint, request, &response);
    if (!status.ok()) return Wait(base::StrCat("the leadership has not moved: ", ErrorText(status)));
    Say(base::StrCat("    ", state.Find(to)->listed.name(), " leads"));
    return Success();
  }

  // Only members of kvd can keep a version without a change of it.
  Exit KeepVersion(const MigrateState& state) {
    const auto kvd =
        std::find_if(state.members.begin(), state.members.end(), [](const MigrateMember& member) {
          return member.program == ServerProgram::kKvd && !member.listed.islearner();
        });
    const std::string& endpoint = kvd == state.members.end() ? state.members.front().endpoint : kvd->endpoint;
    etcdserverpb::DowngradeRequest request;
    request.set_action(etcdserverpb::DowngradeRequest::ENABLE);
    request.set_version(state.version);
    etcdserverpb::DowngradeResponse response;
    const Status status = observer_.client().CallEndpoint(endpoint, request, &response);
    if (!status.ok()) return Settled(status);
    Say(base::StrCat("    the cluster keeps version ", state.version,
                     ", so that etcd of this version can return"));
    return Success();
  }

  Exit FreeVersion(const MigrateMember& etcd) {
    etcdserverpb::DowngradeRequest request;
    request.set_action(etcdserverpb::DowngradeRequest::CANCEL);
    etcdserverpb::DowngradeResponse response;
    const Status status = observer_.client().CallEndpoint(etcd.endpoint, request, &response);
    // etcd 3.5 refuses a second cancel. A member that is behind can still report the downgrade.
    return status.code() == Code::kFailedPrecondition ? Wait(ErrorText(status)) : Settled(status);
  }

  // Has the old member stopped, once, and then waits until it does not answer any more.
  Exit StopOld(const MigrateState& state) {
    const etcdserverpb::Member& old = state.replacement->old;
    if (!deadline_.has_value()) {
      deadline_ = base::SteadyNow() + options_.wait;
      if (Exit exit = AskToStop(state, old); !exit.ok()) return exit;
    }
    for (const absl::Time start = base::SteadyNow(); base::SteadyNow() - start < kQuiet;
         absl::SleepFor(kNextLook)) {
      if (observer_.Answers(old.clienturls())) {
        return WaitForNew(base::StrCat(old.name(), " still responds at ", Joined(old.clienturls())));
      }
    }
    stopped_.insert(old.name());
    deadline_.reset();
    return Success();
  }

  Exit AskToStop(const MigrateState& state, const etcdserverpb::Member& old) {
    if (!options_.run.empty()) return RunHook(state, old, "stop");
    ShowStop(state, old);
    out().flush();
    if (options_.yes) return Success();
    out() << "  Is this done? [yes/no] " << std::flush;
    std::string answer;
    base::ReadLine(session_.in(), answer);
    if (answer == "yes") return Success();
    // While this run waited for the answer, the member may have been stopped, and another run may have gone on.
    const absl::StatusOr<MigrateState> now = observer_.Observe();
    if (now.ok() && now->Find(old.id()) != nullptr && now->replacement &&
        now->replacement->old.id() == old.id() && observer_.Answers(old.clienturls()) && HasLock()) {
      if (Exit exit = Forget(); !exit.ok()) return exit;
    }
    return Fail(kExitError, "the answer was not \"yes\"");
  }

  Exit Remove(const MigrateState& state, uint64_t id) {
    if (stopped_.count(state.replacement->old.name()) == 0) return StopOld(state);
    if (Status status = changes().Remove(id); !status.ok()) return Settled(status);
    Say(base::StrCat("    ", state.replacement->old.name(), " is removed; the cluster runs on ",
                     state.members.size() - 1, " members"));
    return Success();
  }

  Exit Drop(const MigrateState& state, uint64_t id) {
    const std::string& name = state.replacement->old.name();
    if (started_.count(name) != 0) {
      return Fail(kExitError, base::StrCat(name, " was started as ", ProgramName(state.Find(id)->program),
                                           ", not as ", ProgramName(options_.to)));
    }
    if (Status status = changes().Remove(id); !status.ok()) return Settled(status);
    Say(base::StrCat("    ", name, " had been added for another program, and is added again"));
    dropped_ = true;
    return Success();
  }

  Exit Add(const MigrateState& state) {
    const etcdserverpb::Member& old = state.replacement->old;
    if (stopped_.count(old.name()) == 0 && (dropped_ || observer_.Answers(old.clienturls()))) {
      return StopOld(state);
    }
    if (state.replacement->to != options_.to) {
      Replacement turned = *state.replacement;
      turned.to = options_.to;
      if (Exit exit = Remember(turned, false); !exit.ok()) return exit;
    }
    uint64_t id = 0;
    const Status status = changes().AddLearner({old.peerurls().begin(), old.peerurls().end()}, &id);
    if (!status.ok()) return Settled(status);
    Say(base::StrCat("    ", old.name(), " is added again, as a learner"));
    return Success();
  }

  // Has the new member started, once, and then waits for it.
  Exit Start(const MigrateState& state, uint64_t id) {
    const etcdserverpb::Member& old = state.replacement->old;
    if (!started_.insert(old.name()).second) {
      return WaitForNew(base::StrCat(old.name(), " ", state.Find(id)->problem));
    }
    deadline_ = base::SteadyNow() + options_.wait;
    if (options_.run.empty()) {
      ShowStart(state, old);
      return Success();
    }
    return RunHook(state, old, "start");
  }

  Exit Promote(const MigrateState& state, uint64_t id) {
    std::string waiting;
    // With authentication, etcd before 3.5.28 and 3.6.9 refuses a promotion that a follower has forwarded.
    const MigrateMember* leader = state.Find(state.leader);
    const std::string endpoint = leader == nullptr ? "" : leader->endpoint;
    if (Exit exit = changes().TryPromote(id, &waiting, endpoint); !exit.ok()) return exit;
    if (!waiting.empty()) return WaitForNew(waiting);
    Say(base::StrCat("    ", state.replacement->old.name(), " has caught up and votes"));
    return Success();
  }

  Exit WaitForNew(const std::string& reason) {
    SayWaiting(reason);
    if (!deadline_.has_value()) deadline_ = base::SteadyNow() + options_.wait;
    if (base::SteadyNow() >= *deadline_) return Fail(kExitError, reason);
    absl::SleepFor(kNextLook);
    return Success();
  }

  // Runs the command of --run. It gets what the new member needs in environment variables.
  Exit RunHook(const MigrateState& state, const etcdserverpb::Member& old, const std::string& what) {
    const std::vector<std::string> flags = FlagsOfNew(state, old);
    const std::map<std::string, std::string> variables = {
        {"MIGRATE_STEP", what},
        {"MIGRATE_TO", std::string(ProgramName(options_.to))},
        {"MIGRATE_NAME", old.name()},
        {"MIGRATE_HOST", HostOf(old)},
        {"MIGRATE_PEER_URLS", Joined(old.peerurls())},
        {"MIGRATE_CLIENT_URLS", Joined(old.clienturls())},
        {"MIGRATE_FLAGS", absl::StrJoin(flags, " ")}};
    Say(base::StrCat("    the command of --run is to ", what, " ", old.name()));
    const char* const redirection = session_.output().wants_result() ? "exec >&2; " : "";
    const absl::StatusOr<int> ran = RunChild({"/bin/sh", "-c", redirection + options_.run}, variables);
    if (!ran.ok())
      return Fail(kExitError, base::StrCat("cannot run the command of --run: ", ran.status().message()));
    const int status = *ran;
    if (status == 0) return Success();
    return Fail(kExitError, WIFSIGNALED(status)
                                ? base::StrCat("the command of --run was killed by signal ", WTERMSIG(status))
                                : base::StrCat("the command of --run exited with ", WEXITSTATUS(status)));
  }

  Exit Finished(const MigrateState& state) {
    if (options_.to == ServerProgram::kEtcd) {
      if (Exit exit = DropReservedLeases(); !exit.ok()) return exit;
    }
    Say(base::StrCat("\nAll ", state.members.size(), " members run ", ProgramName(options_.to), "."));
    if (options_.to == ServerProgram::kKvd && !state.downgrade_target.empty()) {
      Say(base::StrCat("The cluster keeps version ", state.downgrade_target,
                       ", so that etcd of this version can ",
                       "return. You may leave it so;\n`kvctl downgrade cancel` ends this."));
    }
    return Success();
  }

  // Members of kvd agree on rules and on their epoch through leases, which a cluster of etcd alone would keep for ever.
  Exit DropReservedLeases() {
    if (options_.dry_run) return Success();
    etcdserverpb::LeaseLeasesResponse leases;
    if (Exit exit = Change(etcdserverpb::LeaseLeasesRequest(), &leases); !exit.ok()) return exit;
    for (const etcdserverpb::LeaseStatus& lease : leases.leases()) {
      if (!server::IsReservedLease(lease.id())) continue;
      etcdserverpb::LeaseRevokeRequest request;
      request.set_id(lease.id());
      etcdserverpb::LeaseRevokeResponse response;
      if (Exit exit = Change(request, &response); !exit.ok()) return exit;
    }
    return Success();
  }

  // Adds to an error what it means for the cluster, and the ways on and back.
  Exit Stopped(const Exit& exit, const MigrateState& before) {
    std::string other;
    const Status asked = lock_.FindOtherRun(&other);
    // What another run does next is not known, so any advice could be wrong.
    if (!other.empty()) return Fail(exit.code, exit.message == other ? other : exit.message + "\n" + other);
    // A step can take hours, and the cluster may have changed since `before`.
    absl::StatusOr<MigrateState> now =
        asked.ok() ? observer_.Observe() : absl::UnavailableError(ErrorText(asked));
    std::string text = exit.message;
    if (now.ok() && now->refusal.empty()) {
      if (!now->replacement.has_value()) now->replacement = before.replacement;
      base::StrAppend(&text, "\n", WhoIsMissing(*now));
    } else {
      base::StrAppend(
          &text,
          "\nThe state of the cluster is not known. See `kvctl status` before you start or stop a member.");
    }
    base::StrAppend(&text, "\nTo go on, call the same command again.");
    base::StrAppend(
        &text, " To go back, call `kvctl migrate --to=",
        ProgramName(options_.to == ServerProgram::kKvd ? ServerProgram::kEtcd : ServerProgram::kKvd), "`.");
    return Fail(exit.code, text);
  }

  Session& session_;
  MigrateObserver& observer_;
  const MigrateOptions options_;
  MigrateLock lock_;
  std::set<std::string> stopped_, started_;  // names of members that this run has had stopped and started
  bool dropped_ = false;                     // whether a learner of the wrong program was removed
  std::string waits_for_;                    // the last reason that was shown
  std::string v2_note_;                      // the last one that was shown
  bool waited_ = false;                      // whether the last step has called Wait
  std::optional<absl::Time> waits_since_;
  std::optional<absl::Time> deadline_;  // for the member that is to stop or to catch up
};

class MigrateCommand final : public Command {
 public:
  void DefineFlags(FlagSet& flags) override {
    flags_ = &flags;
    flags.String("to", &to_, "the program that all members run in the end: kvd or etcd");
    flags.Bool("dry-run", &options_.dry_run, "check the cluster and show what would be done");
    flags.Bool("yes", &options_.yes,
               "do not ask whether a member has stopped, but wait until it does not respond");
    flags.String(
        "run", &options_.run,
        "shell command that stops the old member (MIGRATE_STEP=stop), then starts the new one (start), as "
        "MIGRATE_NAME, MIGRATE_HOST, MIGRATE_TO, MIGRATE_FLAGS, MIGRATE_PEER_URLS and "
        "MIGRATE_CLIENT_URLS say");
    flags.String(
        "v2-deprecation", &v2_deprecation_,
        "write-only: stop if etcd has data of its v2 API; write-only-drop-data: go on, and lose them");
    flags.Int64(
        "trust-record", &trusted_revision_,
        "continue with the record of an earlier run that has this revision; the command names it when "
        "it cannot verify the record");
    flags.Duration("wait", &options_.wait, "how long to wait until a new member has caught up");
    flags.String(
        "settings", &settings_,
        "the configuration file of etcd: stop if kvd would refuse its settings, and say which of them mean "
        "something else for kvd");
  }

  Exit Run(Session& session, const std::vector<std::string>& args) override {
    if (!args.empty()) return Fail(kExitBadArgs, "migrate takes no arguments");
    if (to_ != "kvd" && to_ != "etcd") return Fail(kExitBadArgs, "--to must be kvd or etcd");
    options_.to = to_ == "kvd" ? ServerProgram::kKvd : ServerProgram::kEtcd;
    options_.drop_v2_data = server::DropsV2Data(v2_deprecation_);
    if (!options_.drop_v2_data && v2_deprecation_ != "write-only") {
      return Fail(kExitBadArgs, "--v2-deprecation must be write-only or write-only-drop-data");
    }
    if (options_.to == ServerProgram::kEtcd) {
      if (Exit wrong = session.output().RefuseFlags({"v2-deprecation"}, "with --to etcd"); !wrong.ok())
        return wrong;
    }
    if (options_.wait < absl::ZeroDuration()) return Fail(kExitBadArgs, "--wait must not be negative");
    if (flags_->Changed("settings")) {
      // An unset variable of the shell must not skip the check.
      if (settings_.empty()) return Fail(kExitBadArgs, "--settings needs a file");
      if (Exit exit = ShowSettings(session); !exit.ok()) return exit;
    }
    if (Exit exit = session.LogIn(); !exit.ok()) return exit;  // also asks for the password
    const auto observer = MigrateObserver::Create(session.options());
    if (!observer.ok()) return Fail(kExitBadArgs, std::string(observer.status().message()));
    (*observer)->TrustRevision(trusted_revision_);
    return Migration(session, **observer, options_).Run();
  }

 private:
  Exit ShowSettings(Session& session) const {
    const absl::StatusOr<std::string> text = server::SystemHostAccess().read_file(settings_);
    if (!text.ok()) return Fail(kExitBadArgs, std::string(text.status().message()));
    const absl::StatusOr<SettingsFindings> findings = CheckEtcdSettings(settings_, *text);
    if (!findings.ok()) return Fail(kExitBadArgs, std::string(findings.status().message()));
    for (const std::string& note : findings->notes) session.out() << settings_ << ": " << note << "\n";
    if (findings->problems.empty() || options_.to != ServerProgram::kKvd) return Success();
    std::string message =
        base::StrCat("kvd would not start with ", settings_, "; the cluster was not changed");
    for (const std::string& problem : findings->problems) base::StrAppend(&message, "\n  ", problem);
    return Fail(kExitError, message);
  }

  const FlagSet* flags_ = nullptr;
  std::string to_ = "kvd", settings_, v2_deprecation_ = "write-only";
  int64_t trusted_revision_ = 0;
  MigrateOptions options_;
};

}  // namespace

std::vector<CommandEntry> MigrateCommands() {
  return {{"migrate", "", "replace the members of a running cluster one by one, from etcd to kvd or back",
           [] { return std::make_unique<MigrateCommand>(); }}};
}

}  // namespace kvd::ctl
