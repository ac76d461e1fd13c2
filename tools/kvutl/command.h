// The commands of kvutl, and how a command line is run. Commands, flags, texts and exit codes are etcdutl's.
#pragma once

#include <atomic>
#include <functional>
#include <memory>
#include <ostream>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/time/time.h"
#include "command_line.h"
#include "command_output.h"
#include "exit.h"
#include "flag_set.h"

namespace kvd::utl {

using ctl::CommandInfo;
using ctl::Exit;
using ctl::Fail;
using ctl::FlagSet;
using ctl::Node;
using ctl::Success;

// Where a command writes.
struct Streams {
  std::ostream& out;
  std::ostream& err;
  std::ostream* terminal;                // for progress bars; null if nobody looks
  ctl::CommandOutput* output = nullptr;  // set for Command::Run; `out` is its text
};

// The flags that every command takes.
struct GlobalOptions {
  std::string write_out = "simple";
  absl::Duration timeout = absl::Seconds(10);  // waits so long for the lock of a data directory; 0: for ever

  void Define(FlagSet& flags);
};

class Command {
 public:
  virtual ~Command() = default;
  // Adds the command's own flags; they point into the command.
  virtual void DefineFlags(FlagSet&) {}
  // The names of the flags that must be set.
  virtual std::vector<std::string_view> required_flags() const { return {}; }
  // `args` are the words after the command that are no flags.
  virtual Exit Run(const GlobalOptions& options, Streams streams, const std::vector<std::string>& args) = 0;
};

struct CommandEntry : CommandInfo {
  std::function<std::unique_ptr<Command>()> make;
};

// Each group of commands is a file of its own.
std::vector<CommandEntry> ClusterCommands();
std::unique_ptr<Command> MakeRestoreCommand();  // snapshot restore
std::unique_ptr<Command> MakeTakeBackCommand();
std::vector<CommandEntry> SnapshotCommands();
std::vector<CommandEntry> ArchiveCommands();
std::vector<CommandEntry> HashKvCommands();
std::vector<CommandEntry> DirectoryCommands();
std::vector<CommandEntry> SalvageCommands();
std::vector<CommandEntry> VersionCommands();

const ctl::Manual& KvutlManual();
extern const ctl::Program kKvutl;

// Runs a command line (without the program's name) and returns the exit code.
int RunCommandLine(const std::vector<std::string>& args, Streams streams);

// Set by a signal. Long commands then undo what they have not finished, and end.
std::atomic<bool>& Interrupted();
// kCancelled if Interrupted() is true.
absl::Status GoOnUnlessInterrupted();

// The exit code and message for an error.
Exit FailedWith(const absl::Status& status);

}  // namespace kvd::utl
