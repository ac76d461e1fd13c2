// put, get, del, compaction.
#include "absl/time/clock.h"
#include "command.h"
#include "commands/kv_requests.h"
#include "etcdserverpb/rpc.pb.h"
#include "go_format.h"

namespace kvd::ctl {
namespace {

class PutCommand final : public Command {
 public:
  void DefineFlags(FlagSet& flags) override { words_.DefineFlags(flags); }

  Exit Run(Session& session, const std::vector<std::string>& args) override {
    etcdserverpb::PutRequest request;
    if (Exit exit = words_.Build(args, session.in(), &request); !exit.ok()) return exit;
    etcdserverpb::PutResponse response;
    const Status status = session.client().Call(request, &response, Retry::kWrite);
    return status.ok() ? session.printer().Put(response) : FailedCall(status);
  }

 private:
  PutWords words_;
};

class GetCommand final : public Command {
 public:
  void DefineFlags(FlagSet& flags) override {
    words_.DefineFlags(flags);
    flags.Bool("show-secrets", &show_secrets_, "with -w yaml: show the values of Kubernetes Secrets");
  }
  bool prints_yaml() const override { return true; }

  Exit Run(Session& session, const std::vector<std::string>& args) override {
    etcdserverpb::RangeRequest request;
    if (Exit exit = words_.Build(args, &request); !exit.ok()) return exit;
    if (session.options().write_out != "yaml") {
      Exit wrong =
          session.output().RefuseFlags({"show-secrets"}, "without -w yaml: other formats hide nothing");
      if (!wrong.ok()) return wrong;
    }
    etcdserverpb::RangeResponse response;
    const Status status =
        words_.stream() ? Stream(session.client(), session.options().command_timeout, request, &response)
                        : session.client().Call(request, &response, Retry::kRead);
    if (!status.ok()) return FailedCall(status);
    if (words_.count_only() && session.options().write_out != "fields") {
      return Fail(kExitBadArgs, "--count-only is only for `--write-out=fields`");
    }
    if (words_.print_value_only() && session.options().write_out != "simple") {
      return Fail(kExitBadArgs, "print-value-only is only for `--write-out=simple`");
    }
    const PrintOptions options{.hex = session.options().hex,
                               .values_only = words_.print_value_only(),
                               .show_secrets = show_secrets_};
    return session.MakePrinterWith(options)->Get(response);
  }

 private:
  static Status Stream(Client& client, absl::Duration timeout, const etcdserverpb::RangeRequest& request,
                       etcdserverpb::RangeResponse* response) {
    etcdserverpb::RangeStreamResponse chunk;
    return client.Stream("", request, &chunk, timeout, [&] {
      response->MergeFrom(chunk.range_response());
      return true;
    });
  }

  GetWords words_;
  bool show_secrets_ = false;
};

class DelCommand final : public Command {
 public:
  void DefineFlags(FlagSet& flags) override { words_.DefineFlags(flags); }

  Exit Run(Session& session, const std::vector<std::string>& args) override {
    etcdserverpb::DeleteRangeRequest request;
    if (Exit exit = words_.Build(args, &request); !exit.ok()) return exit;
    if (args.size() > 1 && !words_.range()) {
      session.err() << "Warning: Keys between " << Quote(args[0]) << " and " << Quote(args[1])
                    << " will be deleted. Please interrupt the command within next 2 seconds to cancel. "
                       "You can provide `--range` flag to avoid the delay.\n";
      absl::SleepFor(absl::Seconds(2));
    }
    etcdserverpb::DeleteRangeResponse response;
    const Status status = session.client().Call(request, &response, Retry::kWrite);
    return status.ok() ? session.printer().Del(response) : FailedCall(status);
  }

 private:
  DelWords words_;
};

class CompactionCommand final : public Command {
 public:
  void DefineFlags(FlagSet& flags) override {
    flags.Bool("physical", &physical_, "wait until the old revisions are removed from the database");
  }

  Exit Run(Session& session, const std::vector<std::string>& args) override {
    if (args.size() != 1) return Fail(kExitBadArgs, "compaction command needs 1 argument");
    const absl::StatusOr<int64_t> revision = ParseGoInt(args[0], 10);
    if (!revision.ok()) return Fail(kExitError, std::string(revision.status().message()));
    etcdserverpb::CompactionRequest request;
    request.set_revision(*revision);
    request.set_physical(physical_);
    etcdserverpb::CompactionResponse response;
    const Status status = session.client().Call(request, &response, Retry::kWrite);
    if (!status.ok()) return FailedCall(status);
    session.out() << "compacted revision " << *revision << "\n";
    return Success();
  }

 private:
  bool physical_ = false;
};

}  // namespace

std::vector<CommandEntry> KvCommands() {
  return {
      {"compaction", "REVISION", "remove the old revisions before this revision",
       [] { return std::make_unique<CompactionCommand>(); }},
      {"del", "KEY [RANGE_END]", "delete a key or an interval of keys",
       [] { return std::make_unique<DelCommand>(); }},
      {"get", "KEY [RANGE_END]", "show a key or an interval of keys",
       [] { return std::make_unique<GetCommand>(); }},
      {"put", "KEY [VALUE]", "set a key; the value may come from stdin",
       [] { return std::make_unique<PutCommand>(); }},
  };
}

}  // namespace kvd::ctl
