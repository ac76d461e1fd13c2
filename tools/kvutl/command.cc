#include "command.h"

#include <utility>

#include "base/log.h"
#include "help_text.h"
#include "run_program.h"

namespace kvd::utl {

const ctl::Program kKvutl{"kvutl", "the offline tool for backups and data directories of kvd", &KvutlManual};

namespace {

std::vector<CommandEntry> AllCommands() {
  std::vector<CommandEntry> all;
  for (auto* group : {&SnapshotCommands, &ArchiveCommands, &HashKvCommands, &DirectoryCommands,
                      &SalvageCommands, &ClusterCommands, &VersionCommands}) {
    for (CommandEntry& entry : group()) all.push_back(std::move(entry));
  }
  return all;
}

ctl::OutputKind KindOfOutput(std::string_view command) {
  using ctl::OutputKind;
  return ctl::OutputKindOf(
      command, {{OutputKind::kReport, {"cluster-file", "client", "check"}},
                {OutputKind::kOwnFormats, {"backup verify"}},
                {OutputKind::kEtcdText, {"snapshot restore", "defrag", "migrate", "version", "completion"}},
                {OutputKind::kEtcdFormats, {"snapshot status", "hashkv"}}});
}

Exit RunFound(const CommandEntry& entry, const std::vector<std::string>& words, Streams streams, bool* help) {
  GlobalOptions options;
  FlagSet flags;
  options.Define(flags);
  flags.Bool("help", help, "show this text", 'h');
  const std::unique_ptr<Command> command = entry.make();
  command->DefineFlags(flags);
  const absl::StatusOr<std::vector<std::string>> args = flags.Parse(words);
  if (args.ok() && *help) return Success();
  const absl::Status wrong = args.ok() ? flags.Require(command->required_flags()) : args.status();
  if (!wrong.ok()) return ctl::WrongFlags(kKvutl, entry.name, flags, wrong);
  ctl::CommandOutput output(KindOfOutput(entry.name), options.write_out, flags, streams.out, streams.err);
  if (Exit refused = output.CheckFormatFlags(); !refused.ok()) return refused;
  Exit exit = command->Run(options, {output.text(), streams.err, streams.terminal, &output}, *args);
  output.Finish(exit);
  return exit;
}

}  // namespace

void GlobalOptions::Define(FlagSet& flags) {
  flags.Duration("timeout", &timeout, "time to wait for the lock of a data directory, 0: no limit");
  flags.String("write-out", &write_out, "output format (fields, json, protobuf, simple, table, yaml)", 'w');
}

std::atomic<bool>& Interrupted() {
  static std::atomic<bool> interrupted{false};
  return interrupted;
}

absl::Status GoOnUnlessInterrupted() {
  return Interrupted() ? absl::CancelledError("interrupted") : absl::OkStatus();
}

Exit FailedWith(const absl::Status& status) {
  return Fail(absl::IsCancelled(status) ? ctl::kExitInterrupted : ctl::kExitError,
              std::string(status.message()));
}

int RunCommandLine(const std::vector<std::string>& args, Streams streams) {
  GlobalOptions defaults;
  FlagSet global;
  defaults.Define(global);
  const std::vector<CommandEntry> entries = AllCommands();
  const ctl::Commands commands = {.infos = {entries.begin(), entries.end()},
                                  .own_flags =
                                      [&entries](size_t command) {
                                        FlagSet own;
                                        entries[command].make()->DefineFlags(own);
                                        return own;
                                      },
                                  .run =
                                      [&](size_t command, const std::vector<std::string>& words, bool* help) {
                                        Exit exit = RunFound(entries[command], words, streams, help);
                                        base::FlushLogging();  // the lines before the error come first
                                        return exit;
                                      }};
  return ctl::RunProgram(kKvutl, commands, global, args, streams.out, streams.err);
}

}  // namespace kvd::utl
