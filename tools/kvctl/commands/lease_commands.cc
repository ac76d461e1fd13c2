// lease grant, revoke, timetolive, list, keep-alive.
#include "absl/strings/str_format.h"
#include "absl/time/clock.h"
#include "base/steady_time.h"
#include "base/strings.h"
#include "command.h"
#include "commands/kv_requests.h"
#include "commands/lasting_command.h"
#include "etcdserverpb/rpc.pb.h"

namespace kvd::ctl {
namespace {

class GrantCommand final : public Command {
 public:
  Exit Run(Session& session, const std::vector<std::string>& args) override {
    if (args.size() != 1) return Fail(kExitBadArgs, "lease grant command needs TTL argument");
    const absl::StatusOr<int64_t> ttl = ParseGoInt(args[0], 10);
    if (!ttl.ok()) return Fail(kExitBadArgs, base::StrCat("bad TTL (", ttl.status().message(), ")"));
    etcdserverpb::LeaseGrantRequest request;
    request.set_ttl(*ttl);
    etcdserverpb::LeaseGrantResponse response;
    const Status status = session.client().Call(request, &response, Retry::kWrite);
    if (!status.ok())
      return Fail(kExitError, base::StrCat("failed to grant lease (", ErrorText(status), ")"));
    return session.printer().Grant(response);
  }
};

class RevokeCommand final : public Command {
 public:
  Exit Run(Session& session, const std::vector<std::string>& args) override {
    if (args.size() != 1) return Fail(kExitBadArgs, "lease revoke command needs 1 argument");
    int64_t id = 0;
    if (Exit exit = ParseLease(args[0], "lease ID arg", &id); !exit.ok()) return exit;
    etcdserverpb::LeaseRevokeRequest request;
    request.set_id(id);
    etcdserverpb::LeaseRevokeResponse response;
    const Status status = session.client().Call(request, &response, Retry::kWrite);
    if (!status.ok())
      return Fail(kExitError, base::StrCat("failed to revoke lease (", ErrorText(status), ")"));
    return session.printer().Revoke(id, response);
  }
};

class TimeToLiveCommand final : public Command {
 public:
  void DefineFlags(FlagSet& flags) override { flags.Bool("keys", &keys_, "show the keys of the lease"); }

  Exit Run(Session& session, const std::vector<std::string>& args) override {
    if (args.size() != 1) return Fail(kExitBadArgs, "lease timetolive command needs lease ID as argument");
    int64_t id = 0;
    if (Exit exit = ParseLease(args[0], "lease ID arg", &id); !exit.ok()) return exit;
    etcdserverpb::LeaseTimeToLiveRequest request;
    request.set_id(id);
    request.set_keys(keys_);
    etcdserverpb::LeaseTimeToLiveResponse response;
    const Status status = session.client().Call(request, &response, Retry::kRead);
    if (!status.ok()) return FailedCall(status, kExitBadConnection);
    return session.printer().TimeToLive(response, keys_);
  }

 private:
  bool keys_ = false;
};

class LeaseListCommand final : public Command {
 public:
  Exit Run(Session& session, const std::vector<std::string>&) override {
    etcdserverpb::LeaseLeasesResponse response;
    const Status status = session.client().Call(etcdserverpb::LeaseLeasesRequest(), &response, Retry::kRead);
    if (!status.ok()) return FailedCall(status, kExitBadConnection);
    return session.printer().Leases(response);
  }
};

class KeepAliveCommand final : public Command {
 public:
  void DefineFlags(FlagSet& flags) override {
    flags_ = &flags;
    flags.Bool("once", &once_, "send one keep-alive and exit");
  }

  Exit Run(Session& session, const std::vector<std::string>& args) override {
    if (args.size() != 1) return Fail(kExitBadArgs, "lease keep-alive command needs lease ID as argument");
    int64_t id = 0;
    if (Exit exit = ParseLease(args[0], "lease ID arg", &id); !exit.ok()) return exit;
    return once_ ? Once(session, id) : Forever(session, id);
  }

 private:
  static Exit Once(Session& session, int64_t id) {
    etcdserverpb::LeaseKeepAliveResponse response;
    const Status status = session.client().RenewLease(id, session.options().command_timeout, &response);
    if (!status.ok()) return FailedCall(status, kExitBadConnection);
    return session.printer().KeepAlive(response);
  }

  // Ends when the lease is gone, or when no renewal has succeeded for its whole TTL.
  Exit Forever(Session& session, int64_t id) const {
    if (Exit exit = session.LogIn(); !exit.ok()) return exit;
    LastingCommand lasting(session, *flags_);
    std::optional<absl::Time> expiry;  // known after the first renewal
    while (!expiry || base::SteadyNow() < *expiry) {
      etcdserverpb::LeaseKeepAliveResponse response;
      const Status status = session.client().RenewLease(
          id, expiry ? *expiry - base::SteadyNow() : session.options().command_timeout, &response);
      if (lasting.Repeats(status)) continue;
      if (status.code() == Code::kNotFound) break;
      if (!status.ok()) {
        if (!expiry) return FailedCall(status, kExitBadConnection);
        absl::SleepFor(absl::Milliseconds(500));
        continue;
      }
      if (Exit exit = session.printer().KeepAlive(response); !exit.ok()) return exit;
      session.out().flush();
      expiry = base::SteadyNow() + absl::Seconds(response.ttl());
      absl::SleepFor(absl::Seconds(response.ttl()) / 3);
    }
    if (session.options().write_out == "simple") {
      session.out() << absl::StrFormat("lease %016x expired or revoked.\n", id);
    }
    return Success();
  }

  FlagSet* flags_ = nullptr;
  bool once_ = false;
};

}  // namespace

std::vector<CommandEntry> LeaseCommands() {
  return {
      {"lease grant", "TTL", "create a lease that expires after TTL seconds",
       [] { return std::make_unique<GrantCommand>(); }},
      {"lease keep-alive", "ID", "keep a lease alive until it is revoked, or kvctl is interrupted",
       [] { return std::make_unique<KeepAliveCommand>(); }},
      {"lease list", "", "show the IDs of the leases", [] { return std::make_unique<LeaseListCommand>(); }},
      {"lease revoke", "ID", "revoke a lease and delete its keys",
       [] { return std::make_unique<RevokeCommand>(); }},
      {"lease timetolive", "ID", "show a lease", [] { return std::make_unique<TimeToLiveCommand>(); }},
  };
}

}  // namespace kvd::ctl
