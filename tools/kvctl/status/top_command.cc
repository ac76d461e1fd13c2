// top: which clients and which keys make the members work.
#include <unistd.h>

#include <algorithm>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "absl/time/clock.h"
#include "base/strings.h"
#include "command.h"
#include "kubernetes/keys.h"
#include "kvdpb/usage.pb.h"
#include "status/cluster_facts.h"
#include "status/load_report.h"

namespace kvd::ctl {
namespace {

// Moves to the top left corner and clears the screen.
constexpr const char* kClearScreen = "\x1b[H\x1b[2J";

class TopCommand final : public Command {
 public:
  void DefineFlags(FlagSet& flags) override {
    flags.Bool("once", &once_, "print one table, as without a terminal");
    flags.Duration("interval", &interval_, "time between two tables");
    flags.Uint64("most", &most_, "number of clients, and of prefixes, to show");
    flags.String("etcd-prefix", &etcd_prefix_, k8s::kEtcdPrefixHelp);
  }

  Exit Run(Session& session, const std::vector<std::string>& args) override {
    if (!args.empty()) return Fail(kExitBadArgs, "top takes no arguments");
    const bool once = once_ || session.output().wants_result() || isatty(STDOUT_FILENO) != 1;
    if (once) {
      Exit wrong =
          session.output().RefuseFlags({"interval"}, "with --once, with JSON or YAML, or without a terminal");
      if (!wrong.ok()) return wrong;
    }
    ClusterFacts cluster;
    if (Exit exit = AskCluster(session, &cluster); !exit.ok()) return exit;
    for (;;) {
      std::string text;
      if (Exit exit = Ask(session, cluster, &text); !exit.ok()) return exit;
      if (!once) session.raw_out() << kClearScreen;
      session.out() << text << std::flush;
      if (once) return Success();
      absl::SleepFor(std::max(interval_, absl::Milliseconds(100)));
    }
  }

 private:
  // Each member knows only its own clients, so all of them are asked.
  Exit Ask(Session& session, const ClusterFacts& cluster, std::string* text) {
    std::vector<kvdpb::TopResponse> answers;
    Node missing = Node::List("missing");
    Status last;
    for (const MemberFacts& member : cluster.members) {
      if (member.endpoint.empty()) continue;
      kvdpb::TopResponse answer;
      const Status status = member.status
                                ? session.client().CallEndpoint(member.endpoint, kvdpb::TopRequest(), &answer)
                                : Status(Code::kUnavailable, member.error);
      if (status.ok()) {
        answers.push_back(std::move(answer));
        continue;
      }
      last = status;
      const bool is_etcd = status.code() == Code::kUnimplemented;
      missing.Add(Node::Map(
          "", {Node::Text("member", NameOf(member)),
               Node::Text("error", is_etcd ? "this member does not measure it" : ErrorText(status))}));
    }
    if (answers.empty()) return FailedCall(last);
    // Only now, so that the reads of the search are not in the first table.
    if (root_.empty()) root_ = k8s::ChooseRoot(session.client(), etcd_prefix_);
    if (session.output().wants_result()) {
      session.output().Set(LoadTree(answers, most_, root_).children);
      session.output().SetOne(std::move(missing));
      return Success();
    }
    for (const Node& member : missing.children) {
      base::StrAppend(text, "without ", member["member"].text, ": ", member["error"].text, "\n");
    }
    *text += DescribeLoad(answers, most_, root_);
    return Success();
  }

  bool once_ = false;
  absl::Duration interval_ = absl::Seconds(2);
  uint64_t most_ = 10;
  std::string etcd_prefix_;
  std::string root_;  // of the keys of Kubernetes; empty until it is chosen
};

}  // namespace

std::vector<CommandEntry> TopCommands() {
  return {{"top", "", "show which clients and which keys make the members work",
           [] { return std::make_unique<TopCommand>(); }}};
}

}  // namespace kvd::ctl
