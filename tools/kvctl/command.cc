#include "command.h"

#include <optional>
#include <utility>

#include "base/strings.h"
#include "password_prompt.h"
#include "run_program.h"

namespace kvd::ctl {

const Program kKvctl{"kvctl", "a client of etcd and kvd clusters"};

namespace {

std::vector<CommandEntry> AllCommands() {
  std::vector<CommandEntry> all;
  for (auto* group :
       {&KvCommands,        &TxnCommands,        &WatchCommands,  &LeaseCommands,   &AlarmCommands,
        &MemberCommands,    &MemberWalkCommands, &LeaveCommands,  &MigrateCommands, &LeaderCommands,
        &DowngradeCommands, &SnapshotCommands,   &BackupCommands, &LockCommands,    &EndpointCommands,
        &SupportCommands,   &TopCommands,        &UsageCommands,  &LimitCommands,   &CheckCommands,
        &MirrorCommands,    &AuthCommands,       &UserCommands,   &RoleCommands,    &OldCommands,
        &VersionCommands,   &CompletionCommands}) {
    for (CommandEntry& entry : group()) all.push_back(std::move(entry));
  }
  return all;
}

std::optional<int> CheckApiVersion(const Environment& env, std::ostream& err) {
  const std::string version = env("ETCDCTL_API").value_or("3");
  if (version.empty() || version == "3") return std::nullopt;
  err << "unsupported API version: " << version << "\n";
  return kExitError;
}

Exit RunFound(const CommandEntry& entry, const std::vector<std::string>& words, const Environment& env,
              Streams streams, bool* help) {
  GlobalOptions options;
  FlagSet flags;
  options.Define(flags);
  const std::vector<std::string> global_names = flags.Names();
  flags.Bool("help", help, "show this text", 'h');
  const std::unique_ptr<Command> command = entry.make();
  command->DefineFlags(flags);

  const absl::StatusOr<std::vector<std::string>> args = flags.Parse(words);
  if (!args.ok()) {
    return Fail(kExitError,
                base::StrCat(args.status().message(), "\nRun 'kvctl ", entry.name, " --help' for usage."));
  }
  if (*help) return Success();
  if (absl::Status status = ApplyEnvironment(global_names, env, flags); !status.ok()) {
    return Fail(kExitError, std::string(status.message()));
  }
  if (options.debug) {
    for (const std::string& endpoint : options.endpoints) streams.err << "endpoint: " << endpoint << "\n";
    setenv("GRPC_VERBOSITY", "DEBUG", 1);
  }
  Session session(options, env, streams);
  if (!command->needs_client()) return command->Run(session, *args);
  if (Exit exit = session.Open(); !exit.ok()) return exit;
  Exit exit = command->Run(session, *args);
  const std::string& login_error = session.login_error();
  if (exit.ok() || login_error.empty() || command->shows_login_error()) return exit;
  return Fail(kExitBadConnection, login_error);
}

}  // namespace

Exit Session::Open() {
  printer_ = MakePrinterWith({.hex = options_.hex});
  if (printer_ == nullptr) return Fail(kExitBadFeature, "unsupported output format");
  absl::StatusOr<std::unique_ptr<Client>> client = Client::Create(options_);
  if (!client.ok()) return Fail(kExitBadArgs, std::string(client.status().message()));
  client_ = *std::move(client);
  return Success();
}

Client& Session::client() {
  if (options_.LacksPassword() && !std::exchange(asked_password_, true)) {
    options_.password = AskPassword(streams_.in, streams_.out, "Password: ");
  }
  return *client_;
}

Exit Session::LogIn() {
  const grpc::Status status = client().LogIn();
  return status.ok() ? Success() : FailedCall(status, kExitBadConnection);
}

std::unique_ptr<Printer> Session::MakePrinterWith(PrintOptions options) {
  return MakePrinter(options_.write_out, options, streams_.out);
}

Exit FailedCall(const grpc::Status& status, int code) {
  return Fail(code, ErrorText(status));
}

int RunCommandLine(const std::vector<std::string>& args, const Environment& env, Streams streams) {
  if (const std::optional<int> code = CheckApiVersion(env, streams.err)) return *code;
  GlobalOptions defaults;
  FlagSet global;
  defaults.Define(global);
  const std::vector<CommandEntry> entries = AllCommands();
  const Commands commands = {
      .infos = {entries.begin(), entries.end()},
      .own_flags =
          [&entries](size_t command) {
            FlagSet own;
            entries[command].make()->DefineFlags(own);
            return own;
          },
      .run = [&](size_t command, const std::vector<std::string>& words,
                 bool* help) { return RunFound(entries[command], words, env, streams, help); }};
  return RunProgram(kKvctl, commands, global, args, streams.out, streams.err);
}

}  // namespace kvd::ctl
