// failover: one survivor goes on after the quorum is lost for good.
#include <algorithm>

#include "absl/strings/ascii.h"
#include "absl/time/clock.h"
#include "base/shell_word.h"
#include "base/steady_time.h"
#include "base/strings.h"
#include "command.h"
#include "common/formats/member_word.h"
#include "go_format.h"
#include "members/member_changes.h"
#include "members/member_epoch.h"
#include "server/config/kubeadm.h"
#include "status/cluster_facts.h"
#include "table.h"

namespace kvd::ctl {
namespace {

struct Survivor {
  MemberFacts member;
  kvdpb::FailoverResponse state = {};

  // As in an election. A voter comes before a read replica with the same log.
  auto Rank() const {
    return std::tuple(state.refusal().empty(), state.last_term(), state.last_index(), !member.is_learner,
                      member.id);
  }
};

class FailoverCommand final : public Command {
 public:
  void DefineFlags(FlagSet& flags) override {
    flags.Bool("yes", &yes_, "do not ask", 'y');
    flags.Bool("dry-run", &dry_run_, "only show the plan");
    flags.StringList("give-up", &given_up_,
                     "names or IDs of members to remove although their state is unknown; writes that only "
                     "they have are lost");
    flags.Duration("wait", &wait_, "time for the survivors to start again");
  }

  Exit Run(Session& session, const std::vector<std::string>& args) override {
    if (!args.empty()) return Fail(kExitBadArgs, "failover takes no argument; it chooses the newest member");
    if (Exit exit = Survey(session); !exit.ok()) return exit;
    for (const std::string& word : given_up_) {
      if (std::ranges::any_of(lost_, [&word](const MemberFacts& member) { return IsCalled(member, word); }))
        continue;
      return Fail(kExitBadArgs, base::StrCat("--give-up has no effect on ", Quote(word),
                                             ", which responds or is no member. Leave it out"));
    }
    session.out() << Plan();
    session.output().Set(PlanFields());
    if (!survivors_[0].state.refusal().empty())
      return Fail(kExitError, "no member can become the recovered member");
    // Before the request, because the end of a container also ends this process.
    session.out() << "If the other members can come back, start them instead: nothing is lost.\n"
                     "If you run this command in a survivor's container, it will be killed (code 137).\n"
                     "The failover will still finish, and `kvctl status` will show the result."
                  << std::endl;
    if (server::IsUnderKubeadm()) session.out() << server::kKubeadmAdvice << "." << std::endl;
    if (dry_run_) return Success();
    if (!yes_) {
      session.out() << "Type yes to fail over: " << std::flush;
      std::string line;
      base::ReadLine(session.in(), line);
      if (absl::StripAsciiWhitespace(line) != "yes")
        return Fail(kExitError, "not confirmed; nothing has changed");
      const std::string confirmed = Plan();
      if (Exit exit = Survey(session); !exit.ok()) return exit;
      if (Plan() != confirmed)
        return Fail(kExitError, "the members have changed during the question; run the command again");
    }
    kvdpb::FailoverRequest request;
    request.set_confirmed(true);
    for (const Survivor& survivor : survivors_) request.add_survivors(survivor.member.id);
    auto& [chosen, response] = survivors_[0];
    if (const Status sent = session.client().CallEndpoint(chosen.endpoint, request, &response); !sent.ok())
      return FailedCall(sent);
    if (!response.refusal().empty())
      return Fail(kExitError, base::StrCat(NameOf(chosen), " refuses: ", response.refusal()));
    session.output().SetOne(BoolNode("started", true));
    session.out() << "Each survivor exits once, " << NameOf(chosen)
                  << " first. Start it again unless a service manager does." << std::endl;
    return Await(session);
  }

 private:
  static bool IsCalled(const MemberFacts& member, const std::string& word) {
    return word == NameOf(member) || word == Hex(member.id);
  }
  bool IsGivenUp(const MemberFacts& member) const {
    return std::ranges::any_of(given_up_,
                               [&member](const std::string& word) { return IsCalled(member, word); });
  }

  // A member that runs may have newer writes than the others, or be part of a quorum.
  Exit CheckIsLost(const MemberFacts& member) const {
    if ((!member.status && !member.has_failed) || IsGivenUp(member)) return Success();
    return Fail(kExitError,
                base::StrCat("the state of ", NameOf(member),
                             " is unknown, and it may have the newest writes: ", member.endpoint,
                             member.status ? " leads to another member" : " gives no status: " + member.error,
                             ". Nothing has changed. Correct that, or go on without its data with --give-up=",
                             MemberWord(member.name, member.id)));
  }

  Exit Survey(Session& session) {
    survivors_.clear();
    lost_.clear();
    ClusterFacts facts;
    if (Exit exit = AskCluster(session, &facts); !exit.ok()) return exit;
    int surplus = 0;  // of the voters that respond over the others
    for (const MemberFacts& member : facts.members) {
      const bool responds = member.status && member.status->header().member_id() == member.id;
      if (!member.is_learner) surplus += responds ? 1 : -1;
      if (!responds) {
        if (Exit exit = CheckIsLost(member); !exit.ok()) return exit;
        lost_.push_back(member);
        continue;
      }
      if (!survivors_.empty() && member.epoch != survivors_[0].member.epoch)
        return Fail(kExitError,
                    "the members are of different histories (cluster epochs), as after a failover; see "
                    "`kvctl status`");
      Survivor& survivor = survivors_.emplace_back(Survivor{member});
      const Status asked =
          session.client().CallEndpoint(member.endpoint, kvdpb::FailoverRequest(), &survivor.state);
      if (!asked.ok()) return Fail(kExitError, base::StrCat(NameOf(member), ": ", ErrorText(asked)));
      if (survivor.state.has_leader())
        return Fail(kExitError, base::StrCat("the cluster has a quorum, or had one seconds ago: ",
                                             NameOf(member), " knows a leader"));
    }
    if (surplus > 0)
      return Fail(kExitError,
                  "a quorum of the voters responds, and a failover would split it; see `kvctl status`");
    if (survivors_.empty()) return Fail(kExitError, "no member responds at its advertised client URL");
    std::ranges::sort(survivors_, std::greater(), &Survivor::Rank);
    return CheckNoneIsLeftOut(session, facts);
  }

  // The endpoint that has listed the members may have missed changes of the membership.
  Exit CheckNoneIsLeftOut(Session& session, const ClusterFacts& facts) const {
    if (!facts.unlisted.empty()) {
      return Fail(
          kExitError,
          base::StrCat("a member runs at ", facts.unlisted[0].endpoint,
                       " that the plan would leave out; compare its `kvctl status` with that of the others"));
    }
    const MemberFacts& newest = survivors_[0].member;
    if (newest.is_learner && !newest.is_read_replica) return Success();  // it lists no members
    etcdserverpb::MemberListResponse list;
    const Status listed =
        session.client().CallEndpoint(newest.endpoint, etcdserverpb::MemberListRequest(), &list);
    if (!listed.ok()) return Fail(kExitError, base::StrCat(NameOf(newest), ": ", ErrorText(listed)));
    for (const etcdserverpb::Member& member : list.members()) {
      const auto known = std::ranges::find(facts.members, member.id(), &MemberFacts::id);
      if (known == facts.members.end() ||
          (!member.clienturls().empty() && member.clienturls(0) != known->endpoint))
        return Fail(kExitError,
                    base::StrCat(NameOf(newest), " knows other members; run the command with --endpoints=",
                                 base::ShellWord(newest.endpoint)));
    }
    return Success();
  }

  std::vector<Node> PlanFields() const {
    const auto describe = [](const MemberFacts& member) {
      return Node::Map("", {Node::Text("name", NameOf(member)), IdNode("id", member.id),
                            Node::Text("role", RoleForScripts(member))});
    };
    Node survivors = Node::List("survivors"), lost = Node::List("lost");
    for (const auto& [member, state] : survivors_) {
      Node& entry = survivors.Add(describe(member));
      entry.Add(Node::Number("revision", state.header().revision()));
      entry.Add(CountNode("lastIndex", state.last_index()));
      entry.Add(TextOrNull("refusal", state.refusal()));
    }
    for (const MemberFacts& member : lost_) lost.Add(describe(member));
    const Survivor& first = survivors_[0];
    return {BoolNode("dryRun", dry_run_), BoolNode("started", false),
            TextOrNull("successor", first.state.refusal().empty() ? NameOf(first.member) : ""),
            std::move(survivors), std::move(lost)};
  }

  std::string Plan() const {
    const auto role = [](const MemberFacts& member) {
      return member.is_read_replica ? "read replica" : member.is_learner ? "learner" : "voter";
    };
    std::vector<Row> rows;
    rows.reserve(survivors_.size());
    for (const auto& [member, state] : survivors_) {
      rows.push_back({NameOf(member), role(member), base::StrCat(state.header().revision()),
                      base::StrCat(state.last_index()),
                      !state.refusal().empty() ? "cannot take over: " + state.refusal()
                      : rows.empty()           ? "takes over"
                                               : "joins again"});
    }
    for (const MemberFacts& member : lost_)
      rows.push_back(
          {NameOf(member), role(member), "", "",
           member.status || member.has_failed ? "given up: is removed" : "no response: is removed"});
    return base::StrCat(RenderTable({"member", "role", "revision", "log index", "plan"}, rows),
                        "Writes after revision ", survivors_[0].state.header().revision(),
                        " may be lost. The revision jumps ahead, and older revisions are compacted.\n"
                        "Members that are only cut off go on taking writes until ",
                        NameOf(survivors_[0].member), " reaches them. Those writes are lost too.\n");
  }

  Exit Await(Session& session) const {
    const MemberFacts& chosen = survivors_[0].member;
    GlobalOptions options = session.options();
    options.endpoints = {chosen.endpoint};
    options.discovery_srv.clear();
    const absl::StatusOr<std::unique_ptr<Client>> client = Client::Create(options);
    if (!client.ok()) return Fail(kExitError, std::string(client.status().message()));
    MemberChanges changes(**client);
    std::vector<Survivor> missing = survivors_;
    // The member exits at once after its response. Only a later quorum shows that its next start has cancelled the failover.
    const absl::Time has_exited = base::SteadyNow() + absl::Seconds(10);
    for (const absl::Time end = base::SteadyNow() + wait_; !missing.empty();
         absl::SleepFor(absl::Milliseconds(250))) {
      if (base::SteadyNow() >= end)
        return Fail(kExitError, NameOf(missing[0].member) +
                                    " is not back yet. The failover goes on when it starts; see its log, and "
                                    "then `kvctl status`");
      etcdserverpb::StatusResponse status;
      etcdserverpb::MemberListResponse list;
      if (!(*client)->Probe(chosen.endpoint, &status).ok()) continue;
      if (EpochIn(status) == chosen.epoch) {
        if (base::SteadyNow() < has_exited || status.leader() == 0 || !changes.List(&list).ok()) continue;
        return Fail(kExitError,
                    base::StrCat("the failover was cancelled, because the cluster has a quorum again; ",
                                 NameOf(chosen), " serves with its old data"));
      }
      if (!changes.List(&list).ok()) continue;
      std::erase_if(missing, [&](const Survivor& survivor) {
        const etcdserverpb::Member* const member = MemberChanges::FindByUrls(list, survivor.member.peer_urls);
        if (member == nullptr || member->clienturls().empty()) return false;
        if (std::string ignored; member->islearner() && !survivor.member.is_learner) {
          (void)changes.TryPromote(member->id(), &ignored);
          return false;
        }
        session.out() << member->name() << " serves at revision " << status.header().revision() << "."
                      << std::endl;
        return true;
      });
    }
    return Success();
  }

  bool yes_ = false;
  bool dry_run_ = false;
  std::vector<std::string> given_up_;
  absl::Duration wait_ = absl::Minutes(10);
  std::vector<Survivor> survivors_;  // the newest first
  std::vector<MemberFacts> lost_;
};

}  // namespace

std::vector<CommandEntry> FailoverCommands() {
  return {{"failover", "", "recover the cluster from its newest survivor after the quorum is lost for good",
           [] { return std::make_unique<FailoverCommand>(); }}};
}

}  // namespace kvd::ctl
