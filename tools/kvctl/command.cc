#include "command.h"

#include <utility>

#include "base/strings.h"
#include "client/channel/connector.h"
#include "help_text.h"
#include "hints.h"
#include "password_prompt.h"
#include "run_program.h"

namespace kvd::ctl {

const Program kKvctl{"kvctl", "a client of etcd and kvd clusters", &KvctlManual};

namespace {

std::vector<CommandEntry> AllCommands() {
  std::vector<CommandEntry> all;
  for (auto* group :
       {&KvCommands,      &TxnCommands,        &WatchCommands,      &LeaseCommands,        &AlarmCommands,
        &MemberCommands,  &MemberWalkCommands, &RepairCommands,     &LeaveCommands,        &FailoverCommands,
        &MigrateCommands, &LeaderCommands,     &DowngradeCommands,  &SnapshotCommands,     &BackupCommands,
        &LockCommands,    &EndpointCommands,   &SupportCommands,    &TopCommands,          &UsageCommands,
        &LimitCommands,   &TenantAddCommands,  &TenantListCommands, &TenantRemoveCommands, &CheckCommands,
        &MirrorCommands,  &AuthCommands,       &UserCommands,       &RoleCommands,         &OldCommands,
        &HistoryCommands, &UndoCommands,       &VersionCommands,    &CompletionCommands}) {
    for (CommandEntry& entry : group()) all.push_back(std::move(entry));
  }
  return all;
}

OutputKind KindOfOutput(std::string_view command) {
  return OutputKindOf(command, {{OutputKind::kReport,
                                 {"status", "top", "usage", "support-bundle", "member diff", "member leave",
                                  "limit set", "limit list", "limit remove", "tenant add", "tenant list",
                                  "set", "mk", "ls", "rm", "cluster-health"}},
                                {OutputKind::kOwnFormats, {"history", "undo", "backup list", "auth can"}},
                                {OutputKind::kEtcdText,
                                 {"compaction", "defrag", "snapshot save", "make-mirror", "check perf",
                                  "check datascale", "auth enable", "auth disable", "version", "completion"}},
                                {OutputKind::kEtcdFormats,
                                 {"put",
                                  "get",
                                  "del",
                                  "txn",
                                  "watch",
                                  "lock",
                                  "elect",
                                  "lease",
                                  "alarm",
                                  "endpoint",
                                  "downgrade",
                                  "user",
                                  "role",
                                  "auth status",
                                  "move-leader",
                                  "snapshot status",
                                  "member list",
                                  "member add",
                                  "member promote",
                                  "member update",
                                  "member remove"}}});
}

// The other commands count their arguments themselves, most of them with the texts of etcdctl.
Exit CountArguments(const CommandInfo& command, size_t given) {
  for (const char* name : {"put", "get", "del", "lease list", "status", "endpoint ", "check ", "member list",
                           "member leave", "downgrade cancel", "defrag", "role grant-permission",
                           "role revoke-permission", "cluster-health", "version"}) {
    if (command.name.starts_with(name)) return RefuseSurplusArguments(command.name, command.arguments, given);
  }
  return Success();
}

Exit RunInSession(Command& command, Session& session, const std::vector<std::string>& args) {
  if (!command.needs_client()) return command.Run(session, args);
  if (session.options().write_out == "yaml" && !command.prints_yaml() && !session.output().wants_result()) {
    return Fail(kExitBadFeature, "unsupported output format");
  }
  if (Exit exit = CheckConnectionFlags(session.options(), session.output()); !exit.ok()) return exit;
  if (Exit exit = session.Open(); !exit.ok()) return exit;
  Exit exit = command.Run(session, args);
  if (exit.ok()) return exit;
  const Status login_error = session.login_error();
  if (!login_error.ok() && !command.shows_login_error()) exit = FailedCall(login_error, kExitBadConnection);
  return session.Explain(std::move(exit));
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
  if (!args.ok()) return WrongFlags(kKvctl, entry.name, flags, args.status());
  if (*help) return Success();
  if (absl::Status status = ApplyEnvironment(global_names, env, flags); !status.ok()) {
    return Fail(kExitError, std::string(status.message()));
  }
  options.has_command_timeout = flags.Changed("command-timeout");
  if (const absl::Status read =
          command->needs_client() ? options.UseClusterFile(flags, streams.err) : absl::OkStatus();
      !read.ok())
    return Fail(kExitBadArgs, std::string(read.message()));
  if (Exit old = command->needs_client() ? CheckOldVariables(env, flags, streams.err) : Success(); !old.ok())
    return old;
  if (options.debug) {
    for (const std::string& endpoint : options.endpoints) streams.err << "endpoint: " << endpoint << "\n";
    // gRPC would log the password of the proxy.
    if (channel::ProxyFromEnvironment().https_proxy.find('@') == std::string::npos)
      setenv("GRPC_VERBOSITY", "DEBUG", 1);
  }
  CommandOutput output(KindOfOutput(entry.name), options.write_out, flags, streams.out, streams.err);
  if (Exit wrong = CountArguments(entry, args->size()); !wrong.ok()) return wrong;
  if (Exit wrong = output.CheckFormatFlags(); !wrong.ok()) return wrong;
  Session session(options, env, streams, output);
  Exit exit = RunInSession(*command, session, *args);
  output.Finish(exit);
  return exit;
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
    options_.password = AskPassword(in(), output_.prompt(), "Password: ");
  }
  return *client_;
}

Exit Session::Explain(Exit exit) {
  if (in().bad()) base::StrAppend(&exit.message, "\nstdin cannot be read, or is ", base::kNotText);
  const auto [user, password] = options_.Login();
  if (embed::ErrorOf(login_error()) == Error::kAuthFailed &&
      (base::BareLine(user) != user || base::BareLine(password) != password)) {
    exit.message +=
        "\nThe user or the password has a byte order mark (BOM) or a line end (CR or LF), which counts as a "
        "part of it. Remove that, or give the password on stdin.";
  }
  const std::string cause = WhyTimedOut(*client_, exit.message);
  if (!cause.empty()) base::StrAppend(&exit.message, "\n", cause);
  return exit;
}

Exit Session::LogIn() {
  const Status status = client().LogIn();
  return status.ok() ? Success() : FailedCall(status, kExitBadConnection);
}

std::unique_ptr<Printer> Session::MakePrinterWith(PrintOptions options) {
  return MakePrinter(options_.write_out, options, out());
}

Exit FailedCall(const Status& status, int code) {
  return Fail(code, ErrorText(status));
}

int RunCommandLine(const std::vector<std::string>& args, const Environment& env, Streams streams) {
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
