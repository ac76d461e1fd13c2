// lock, elect.
#include <sys/wait.h>

#include "absl/time/clock.h"
#include "base/strings.h"
#include "client/recipes.h"
#include "command.h"
#include "commands/lasting_command.h"
#include "guarded_command.h"
#include "kvd/async_client.h"
#include "process.h"

namespace kvd::ctl {
namespace {

constexpr std::chrono::milliseconds kLookForSignal{100};

// Waits for the lock or the leadership, or for a signal.
Exit Acquire(Session& session, LastingCommand& lasting, const std::string& name, const std::string& value,
             int64_t ttl, std::unique_ptr<Claim>* claim) {
  if (Exit exit = session.LogIn(); !exit.ok()) return exit;
  etcdserverpb::LeaseGrantRequest request;
  request.set_ttl(ttl);
  etcdserverpb::LeaseGrantResponse lease;
  const embed::Time asked = embed::Now();
  if (const Status status = lasting.Call(request, &lease); !status.ok()) return FailedCall(status);
  CatchStopSignals();
  std::stop_source stop;
  auto turn = embed::ClaimWithLease(session.client().connection(), name, value,
                                    {lease.id(), std::chrono::seconds(lease.ttl()), asked},
                                    {kForever, stop.get_token()});
  while (!turn.Wait(kLookForSignal)) {
    if (WasStopped()) stop.request_stop();
  }
  Result<std::unique_ptr<Claim>> acquired = turn.Get();
  if (stop.stop_requested()) return Fail(kExitError, "context canceled");
  if (!acquired.ok()) return FailedCall(acquired.status());
  *claim = *std::move(acquired);
  return Success();
}

// `lost`: the error text if the key of the claim has been deleted.
Exit ReadClaim(LastingCommand& lasting, const Claim& claim, const std::string& lost,
               etcdserverpb::RangeResponse* found) {
  etcdserverpb::RangeRequest request;
  request.set_key(claim.key());
  if (const Status status = lasting.Call(request, found); !status.ok()) return FailedCall(status);
  return !found->kvs().empty() && found->kvs(0).create_revision() == claim.revision()
             ? Success()
             : Fail(kExitError, lost);
}

Exit Release(Session& session, Claim& claim) {
  const Status status = claim.Release({absl::ToChronoMilliseconds(session.options().command_timeout)});
  return status.ok() ? Success() : FailedCall(status);
}

// Prints the key, and keeps it until a signal comes.
Exit Hold(Session& session, Claim& claim, const etcdserverpb::RangeResponse& key, const std::string& lost) {
  if (Exit shown = session.printer().Get(key); !shown.ok()) return shown;
  session.out().flush();
  while (!WasStopped()) {
    if (!claim.is_held()) return Fail(kExitError, lost);
    absl::SleepFor(absl::FromChrono(kLookForSignal));
  }
  return Release(session, claim);
}

// After an outage the lease may be near its end until the next renewal. A command that began then would be ended at once.
Exit AwaitTimeForCommand(const embed::LeaseKeeper& lease) {
  while (!WasStopped()) {
    const embed::Time until = lease.alive_until();
    if (until == embed::Time()) return Fail(kExitError, "lock lost on init");
    if (until - embed::Now() > 2 * GraceOfCommand(lease.ttl())) return Success();
    absl::SleepFor(absl::FromChrono(kLookForSignal));
  }
  return Fail(kExitError, "context canceled");
}

class LockCommand final : public Command {
 public:
  void DefineFlags(FlagSet& flags) override {
    flags_ = &flags;
    flags.Int64("ttl", &ttl_, "seconds that the lock outlives this program, or its contact with the cluster");
  }

  Exit Run(Session& session, const std::vector<std::string>& args) override {
    if (args.empty()) {
      return Fail(kExitBadArgs, "lock takes a lock name argument and an optional command to execute");
    }
    LastingCommand lasting(session, *flags_);
    std::unique_ptr<Claim> lock;
    etcdserverpb::RangeResponse key;
    if (Exit exit = Acquire(session, lasting, args[0], "", ttl_, &lock); !exit.ok()) return exit;
    if (Exit exit = ReadClaim(lasting, *lock, "lock lost on init", &key); !exit.ok()) return exit;
    if (args.size() == 1) return Hold(session, *lock, key, "session expired");
    const embed::LeaseKeeper& lease = embed::KeeperOf(*lock);
    if (Exit exit = AwaitTimeForCommand(lease); !exit.ok()) return exit;
    const auto [status, lost_lock] =
        RunGuarded({args.begin() + 1, args.end()},
                   {{"ETCD_LOCK_KEY", lock->key()}, {"ETCD_LOCK_REV", base::StrCat(key.header().revision())}},
                   lease.ttl(), [&lease] { return lease.alive_until(); });
    if (lost_lock) {
      return Fail(
          kExitError,
          "the lock was lost while the command ran, or could not be renewed in time, so the command was "
          "ended. A higher --ttl lets it outlast a longer outage");
    }
    Exit unlocked = ReadClaim(lasting, *lock, "the lock was lost while the command ran", &key);
    if (unlocked.ok()) unlocked = Release(session, *lock);
    if (status == 0) return unlocked;
    if (!unlocked.ok()) session.err() << "Warning: " << unlocked.message << "\n";
    if (WIFSIGNALED(status)) return Fail(kExitError, base::StrCat("signal: ", WTERMSIG(status)));
    return Fail(WEXITSTATUS(status), base::StrCat("exit status ", WEXITSTATUS(status)));
  }

 private:
  FlagSet* flags_ = nullptr;
  int64_t ttl_ = 10;
};

class ElectCommand final : public Command {
 public:
  void DefineFlags(FlagSet& flags) override {
    flags_ = &flags;
    flags.Bool("listen", &listen_, "show who is elected, without taking part", 'l');
    flags.Int64("ttl", &ttl_, "seconds that the leadership outlives this program");
  }

  Exit Run(Session& session, const std::vector<std::string>& args) override {
    if (args.size() != 1 && args.size() != 2) {
      return Fail(kExitBadArgs, "elect takes one election name argument and an optional proposal argument");
    }
    if (args.size() == 1) {
      if (!listen_) return Fail(kExitBadArgs, "no proposal argument but -l not set");
      if (Exit wrong = session.output().RefuseFlags({"ttl"}, "with --listen"); !wrong.ok()) return wrong;
      return Observe(session, args[0]);
    }
    return listen_ ? Fail(kExitBadArgs, "proposal given but -l is set") : Campaign(session, args[0], args[1]);
  }

 private:
  Exit Observe(Session& session, const std::string& name) const {
    if (Exit exit = session.LogIn(); !exit.ok()) return exit;
    CatchStopSignals();
    LastingCommand lasting(session, *flags_);
    const auto begin = [&] {
      return AsyncClient(session.client().connection())
          .Observe(name, {absl::ToChronoMilliseconds(session.options().command_timeout)})
          .Get();
    };
    auto observer = begin();
    while (lasting.Repeats(observer.status())) observer = begin();
    while (observer.ok() && !WasStopped()) {
      const Result<std::optional<KeyValue>> next = (*observer)->Next({kLookForSignal});
      if (next.status().code() == Code::kDeadlineExceeded) continue;
      if (!next.ok()) break;
      const std::optional<KeyValue>& leader = *next;
      if (!leader) continue;
      // Some formats print the header of a response.
      etcdserverpb::RangeRequest request;
      request.set_key(leader->key);
      request.set_revision(leader->mod_revision);
      etcdserverpb::RangeResponse shown;
      Status read = lasting.Call(request, &shown);
      request.clear_revision();
      if (read.is_compacted()) read = lasting.Call(request, &shown);
      shown.clear_count();
      if (!read.ok() || !session.printer().Get(shown).ok()) break;
      session.out().flush();
    }
    return WasStopped() ? Success() : Fail(kExitError, "elect: observer lost");
  }

  Exit Campaign(Session& session, const std::string& name, const std::string& value) const {
    constexpr char kLost[] = "elect: session expired";
    LastingCommand lasting(session, *flags_);
    std::unique_ptr<Claim> leadership;
    etcdserverpb::RangeResponse key;
    if (Exit exit = Acquire(session, lasting, name, value, ttl_, &leadership); !exit.ok()) return exit;
    if (Exit exit = ReadClaim(lasting, *leadership, kLost, &key); !exit.ok()) return exit;
    return Hold(session, *leadership, key, kLost);
  }

  FlagSet* flags_ = nullptr;
  bool listen_ = false;
  int64_t ttl_ = 60;
};

}  // namespace

std::vector<CommandEntry> LockCommands() {
  return {
      {"elect", "NAME [VALUE]", "campaign to lead, or watch who leads",
       [] { return std::make_unique<ElectCommand>(); }},
      {"lock", "NAME [COMMAND...]", "hold a lock, or run a command while holding it",
       [] { return std::make_unique<LockCommand>(); }},
  };
}

}  // namespace kvd::ctl
