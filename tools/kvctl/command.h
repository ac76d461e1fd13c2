// The commands of kvctl, and how a command line is matched and run.
#pragma once

#include <functional>
#include <istream>
#include <memory>
#include <ostream>
#include <string>
#include <vector>

#include "base/user_text.h"
#include "client.h"
#include "command_line.h"
#include "command_output.h"
#include "exit.h"
#include "flag_set.h"
#include "options.h"
#include "output/printer.h"

namespace kvd::ctl {

// Where a command reads and writes.
struct Streams {
  std::istream& in;
  std::ostream& out;
  std::ostream& err;
  std::ostream* terminal = nullptr;  // where progress is shown; null: nowhere
};

// The state of one run of the program.
class Session {
 public:
  Session(GlobalOptions& options, Environment env, Streams streams, CommandOutput& output)
      : options_(options), env_(std::move(env)), streams_(streams), output_(output) {}

  const GlobalOptions& options() const { return options_; }
  const Environment& env() const { return env_; }
  CommandOutput& output() { return output_; }
  std::ostream& out() { return output_.text(); }
  // Passes control characters to the terminal.
  std::ostream& raw_out() { return streams_.out; }
  // Read lines with base::ReadLine.
  std::istream& in() { return streams_.in; }
  std::ostream& err() { return streams_.err; }
  std::ostream* terminal() { return streams_.terminal; }

  // Before client() and printer() are used. kExitBadFeature for an unknown format, kExitBadArgs for a client
  // that cannot be made.
  Exit Open();
  // Asks for the password of --user before its first use.
  Client& client();
  // For commands that make clients of their own, or ask each endpoint. Errors: kExitBadConnection.
  Exit LogIn();
  Status login_error() const { return client_->login_error(); }
  // Adds a line with the cause, if `exit` is a timeout, stdin is not text, or a login has invisible bytes.
  Exit Explain(Exit exit);
  Printer& printer() { return *printer_; }
  // A printer of the same format with other options.
  std::unique_ptr<Printer> MakePrinterWith(PrintOptions options);

 private:
  GlobalOptions& options_;
  Environment env_;
  Streams streams_;
  CommandOutput& output_;
  std::unique_ptr<Client> client_;
  bool asked_password_ = false;
  std::unique_ptr<Printer> printer_;
};

class Command {
 public:
  virtual ~Command() = default;
  // Adds the command's own flags; they point into the command.
  virtual void DefineFlags(FlagSet&) {}
  // `args` are the words after the command that are no flags.
  virtual Exit Run(Session& session, const std::vector<std::string>& args) = 0;
  // Whether the command needs Session::Open before Run.
  virtual bool needs_client() const { return true; }
  // Whether the command's own output says that a login has failed.
  virtual bool shows_login_error() const { return false; }
  // For commands that print each format themselves. The others among them refuse `-w yaml` before they
  // change anything.
  virtual bool prints_yaml() const { return false; }
};

struct CommandEntry : CommandInfo {
  std::function<std::unique_ptr<Command>()> make;
};

// Each group of commands is a file of its own.
std::vector<CommandEntry> KvCommands();
std::vector<CommandEntry> TxnCommands();
std::vector<CommandEntry> WatchCommands();
std::vector<CommandEntry> LeaseCommands();
std::vector<CommandEntry> AlarmCommands();
std::vector<CommandEntry> CheckCommands();
std::vector<CommandEntry> MirrorCommands();
std::vector<CommandEntry> OldCommands();
std::vector<CommandEntry> MemberCommands();
std::vector<CommandEntry> MemberWalkCommands();
std::vector<CommandEntry> RepairCommands();
std::vector<CommandEntry> FailoverCommands();
std::vector<CommandEntry> LeaveCommands();
std::vector<CommandEntry> MigrateCommands();
std::vector<CommandEntry> LeaderCommands();
std::vector<CommandEntry> DowngradeCommands();
std::vector<CommandEntry> SnapshotCommands();
std::vector<CommandEntry> BackupCommands();
std::vector<CommandEntry> HistoryCommands();
std::vector<CommandEntry> UndoCommands();
std::vector<CommandEntry> LockCommands();
std::vector<CommandEntry> EndpointCommands();
std::vector<CommandEntry> SupportCommands();
std::vector<CommandEntry> TopCommands();
std::vector<CommandEntry> UsageCommands();
std::vector<CommandEntry> LimitCommands();
std::vector<CommandEntry> TenantAddCommands();
std::vector<CommandEntry> TenantListCommands();
std::vector<CommandEntry> TenantRemoveCommands();
std::vector<CommandEntry> VersionCommands();
std::vector<CommandEntry> CompletionCommands();
std::vector<CommandEntry> AuthCommands();
std::vector<CommandEntry> UserCommands();
std::vector<CommandEntry> RoleCommands();

const Manual& KvctlManual();
extern const Program kKvctl;

// Runs a command line (without the program's name) and returns the exit code.
int RunCommandLine(const std::vector<std::string>& args, const Environment& env, Streams streams);

// The exit code and message for a failed call.
Exit FailedCall(const Status& status, int code = kExitError);

}  // namespace kvd::ctl
