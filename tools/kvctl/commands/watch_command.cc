#include <sys/wait.h>
#include <unistd.h>

#include <cstdlib>
#include <optional>
#include <string>
#include <thread>

#include "absl/cleanup/cleanup.h"
#include "absl/strings/str_join.h"
#include "base/key_interval.h"
#include "base/strings.h"
#include "client/messages.h"
#include "command.h"
#include "commands/lasting_command.h"
#include "commands/line_parser.h"
#include "go_format.h"
#include "process.h"

namespace kvd::ctl {
namespace {

using etcdserverpb::WatchResponse;

struct WatchOrder {
  KeyRange keys = "";
  WatchOptions options = {};
  std::vector<std::string> command = {};  // runs for each event
};

// The words and flags of one watcher.
class WatchWords {
 public:
  void DefineFlags(FlagSet& flags) {
    flags.Bool("prefix", &prefix_, "every key with this prefix");
    flags.Int64("rev", &revision_, "revision to start at");
    flags.Bool("prev-kv", &prev_kv_, "show the record that each event replaces");
    flags.Bool("progress-notify", &progress_notify_,
               "show the watch's current revision from time to time while no key changes");
  }

  // `args`: the result of Parse; `dash`: args_before_dash(). The key can also come from the environment.
  Exit Build(const std::vector<std::string>& args, std::optional<size_t> dash, const Environment& env,
             WatchOrder* order) const {
    const std::string env_key = FromEnv(env, "WATCH_KEY"), env_end = FromEnv(env, "WATCH_RANGE_END");
    std::vector<std::string> keys(args.begin(),
                                  args.begin() + static_cast<ptrdiff_t>(dash.value_or(args.size())));
    order->command.assign(args.begin() + static_cast<ptrdiff_t>(keys.size()), args.end());
    if (dash.has_value() && order->command.empty()) {
      return Fail(kExitBadArgs, "bad number of arguments (found separator --, but no commands)");
    }
    if (!env_key.empty()) {
      if (!keys.empty())
        return Fail(kExitBadArgs, "bad number of arguments (found conflicting environment key)");
      keys = {env_key};
      if (!env_end.empty()) keys.push_back(env_end);
    } else if (!env_end.empty()) {
      return Fail(kExitBadArgs, base::StrCat("ETCDCTL_WATCH_KEY is empty but got ETCDCTL_WATCH_RANGE_END=",
                                             Quote(env_end)));
    }
    if (keys.empty() || keys.size() > 2) return Fail(kExitBadArgs, "bad number of arguments");
    if (keys.size() == 2 && prefix_) {
      return Fail(kExitBadArgs, "`range_end` and `--prefix` are mutually exclusive");
    }
    keys.resize(2);
    order->keys = KeyRange::Raw(keys[0], prefix_ ? base::PrefixRangeEnd(keys[0]) : keys[1]);
    order->options = {.from_revision = revision_, .previous = prev_kv_, .progress = progress_notify_};
    return Success();
  }

 private:
  static std::string FromEnv(const Environment& env, const std::string& name) {
    const std::string own = env(base::StrCat("KVCTL_", name)).value_or("");
    return own.empty() ? env(base::StrCat("ETCDCTL_", name)).value_or("") : own;
  }

  bool prefix_ = false;
  int64_t revision_ = 0;
  bool prev_kv_ = false;
  bool progress_notify_ = false;
};

// Why a watcher was cancelled.
std::string CancelReason(const WatchResponse& response) {
  if (response.compact_revision() != 0) return std::string(ErrorText(Error::kCompacted));
  if (!response.cancel_reason().empty()) return response.cancel_reason();
  return std::string(ErrorText(Error::kFutureRevision));
}

// Runs a command for one event, which it gets in environment variables. False if the command fails.
bool RunForEvent(const std::vector<std::string>& command, int64_t revision, const mvccpb::Event& event,
                 std::ostream& err) {
  const absl::StatusOr<int> status = RunChild(
      command, {{"ETCD_WATCH_REVISION", base::StrCat(revision)},
                {"ETCD_WATCH_EVENT_TYPE", Quote(event.type() == mvccpb::Event::PUT ? "PUT" : "DELETE")},
                {"ETCD_WATCH_KEY", Quote(event.kv().key())},
                {"ETCD_WATCH_VALUE", Quote(event.kv().value())}});
  if (status.ok() && *status == 0) return true;
  const std::string reason = !status.ok()           ? std::string(status.status().message())
                             : WIFSIGNALED(*status) ? base::StrCat("killed by signal ", WTERMSIG(*status))
                                                    : base::StrCat("exit status ", WEXITSTATUS(*status));
  err << "command ["
      << absl::StrJoin(command, " ",
                       [](std::string* to, const std::string& word) { to->append(Quote(word)); })
      << "] error (" << reason << ")\n";
  if (absl::IsResourceExhausted(status.status())) {
    err << "The value has " << event.kv().value().size()
        << " bytes. The command gets it quoted in ETCD_WATCH_VALUE, and Linux limits a variable to 128 KiB. "
           "Read the output of `kvctl watch -w json` instead.\n";
  }
  return false;
}

class WatchCommand final : public Command {
 public:
  void DefineFlags(FlagSet& flags) override {
    flags_ = &flags;
    flags.Bool("interactive", &interactive_, "take `watch` and `progress` lines from stdin", 'i');
    words_.DefineFlags(flags);
  }

  Exit Run(Session& session, const std::vector<std::string>& args) override {
    WatchOrder order;
    if (interactive_ && !args.empty())
      return Fail(kExitBadArgs,
                  "watch --interactive takes no arguments. Put them into a `watch` line on stdin");
    Exit usable = interactive_
                      ? session.output().RefuseFlags({"prefix", "rev", "prev-kv", "progress-notify"},
                                                     "with --interactive, where each line has its own flags")
                      : words_.Build(args, flags_->args_before_dash(), session.env(), &order);
    if (!usable.ok()) return usable;
    if (Exit exit = session.LogIn(); !exit.ok()) return exit;
    const absl::Cleanup end_reports = [this] { lasting_.reset(); };
    if (interactive_) return Interactive(session);
    const Status status = Follow(session, *Begin(session, order), order);
    if (command_failed_) return Fail(kExitError, "");
    if (status.code() == Code::kDeadlineExceeded) return FailedCall(status, kExitBadConnection);
    return Fail(kExitInterrupted, "watch is canceled by the server");
  }

 private:
  std::shared_ptr<embed::Messages> Begin(Session& session, const WatchOrder& order) {
    if (!lasting_) lasting_.emplace(session, *flags_);
    return lasting_->Watch(order.keys, order.options, LastingCommand::WithoutLeader::kEnd);
  }

  // This thread reads lines from stdin, and each watch has a thread that prints.
  Exit Interactive(Session& session) {
    Exit exit = Success();
    std::string line;
    while (exit.ok() && base::ReadLine(session.in(), line) && !session.in().eof()) {
      const std::vector<std::string> words = SplitWords(line);
      if (words.empty()) {
        session.err() << "Invalid command: " << line << " (watch and progress supported)\n";
      } else if (words[0] == "progress") {
        for (const auto& [watch, thread] : watches_) watch->RequestProgress();
      } else if (words[0] == "watch") {
        exit = AddLine(session, words);
      } else {
        session.err() << "Invalid command " << line << " (only support watch)\n";
      }
    }
    for (auto& [watch, thread] : watches_) {
      watch->PostEnd({});
      thread.join();
    }
    return exit.ok() ? Fail(kExitInvalidInput, "error reading watch request line: EOF") : exit;
  }

  Exit AddLine(Session& session, const std::vector<std::string>& words) {
    WatchWords line_words;
    FlagSet flags;
    line_words.DefineFlags(flags);
    const auto args = flags.Parse(absl::MakeConstSpan(words).subspan(1));
    if (!args.ok()) return Fail(kExitBadArgs, std::string(args.status().message()));
    WatchOrder order;
    if (Exit exit = line_words.Build(*args, flags.args_before_dash(), session.env(), &order); !exit.ok())
      return exit;
    const std::shared_ptr<embed::Messages> watch = Begin(session, order);
    watches_.emplace_back(watch, [this, &session, watch, order] { (void)Follow(session, *watch, order); });
    return Success();
  }

  Status Follow(Session& session, embed::Messages& watch, const WatchOrder& order) {
    WatchResponse response;
    Status status = session.client().Read(
        watch, &response, [&] { return Show(session, order.command, response) && !response.canceled(); });
    const base::MutexLock lock(output_);
    if (!status.ok() && (interactive_ || status.code() != Code::kDeadlineExceeded))
      session.err() << "watch was canceled (" << ErrorText(status) << ")\n";
    return status;
  }

  bool Show(Session& session, const std::vector<std::string>& command, const WatchResponse& response) {
    const base::MutexLock lock(output_);
    const bool progress = response.events_size() == 0 && !response.canceled() && !response.created() &&
                          response.compact_revision() == 0 && response.header().revision() != 0;
    if (response.canceled()) session.err() << "watch was canceled (" << CancelReason(response) << ")\n";
    if (progress) session.out() << "progress notify: " << response.header().revision() << "\n";
    const Exit exit = session.printer().Watch(response);
    session.out().flush();
    if (!exit.ok()) {
      session.err() << "Error: " << exit.message << "\n";
      return false;
    }
    for (const mvccpb::Event& event : response.events()) {
      if (command.empty()) break;
      if (RunForEvent(command, response.header().revision(), event, session.err())) continue;
      command_failed_ = true;
      return false;
    }
    return true;
  }

  FlagSet* flags_ = nullptr;
  bool interactive_ = false;
  WatchWords words_;
  base::Mutex output_;
  std::vector<std::pair<std::shared_ptr<embed::Messages>, std::thread>> watches_;
  bool command_failed_ = false;
  std::optional<LastingCommand> lasting_;  // from the first watch until the end of Run
};

}  // namespace

std::vector<CommandEntry> WatchCommands() {
  return {{"watch", "KEY [RANGE_END] [-- COMMAND...]", "show the changes of keys as they happen",
           [] { return std::make_unique<WatchCommand>(); }}};
}

}  // namespace kvd::ctl
