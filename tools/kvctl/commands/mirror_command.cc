// make-mirror: copies keys to another cluster, and then every change of them.
#include <atomic>
#include <chrono>
#include <functional>
#include <string_view>
#include <thread>
#include <utility>

#include "absl/time/clock.h"
#include "base/key_interval.h"
#include "base/notification.h"
#include "base/strings.h"
#include "command.h"
#include "commands/lasting_command.h"
#include "commands/limit_store.h"
#include "connection_options.h"
#include "etcdserverpb/rpc.pb.h"
#include "go_format.h"
#include "password_prompt.h"

namespace kvd::ctl {
namespace {

using etcdserverpb::RangeRequest;
using etcdserverpb::RangeResponse;
using etcdserverpb::WatchResponse;

constexpr int64_t kPageKeys = 1000;
constexpr int64_t kNamedKeys = 10;             // in a message
constexpr size_t kTxnBytes = size_t{1} << 20;  // members take requests of up to 1.5 MiB by default
constexpr base::Nanos kReportEvery = std::chrono::seconds(30);
constexpr int64_t kProbeLeaseSeconds = 60;
constexpr absl::Duration kRetryEvery = absl::Seconds(1);

// Prints how many keys were written every 30 seconds, as etcdctl does.
class Reporter {
 public:
  explicit Reporter(std::ostream& out) : out_(out), thread_([this] { Run(); }) {}
  ~Reporter() {
    ended_.Notify();
    thread_.join();
  }
  void Add(int64_t keys) { total_.fetch_add(keys, std::memory_order_relaxed); }

 private:
  void Run() {
    while (!ended_.WaitForNotificationWithTimeout(kReportEvery)) {
      out_ << total_.load(std::memory_order_relaxed) << std::endl;
    }
  }

  std::ostream& out_;
  std::atomic<int64_t> total_{0};
  base::Notification ended_;
  std::thread thread_;  // the last member: it uses the others
};

// Writes to the destination, in transactions. It waits for a destination that is away. A write that may have reached
// it is not repeated: the first attempt could take effect after later changes of its keys.
class Destination {
 public:
  Destination(Client& client, Session& session, Reporter& reporter, size_t max_ops)
      : client_(client), session_(session), reporter_(reporter), max_ops_(max_ops) {}

  // Tries again while the destination does not respond, is overloaded or limits the rate, unless a write may have had an effect.
  Status Call(const Client::Message& request, Client::Message* response, Retry retry) {
    for (bool told = false;;) {
      Status status = client_.LogIn();
      if (status.ok()) {
        status = client_.TransferWithoutLimit(request, response, retry);
        if (status.outcome_unknown()) return status;
      }
      if (IsAboveRate(status)) {
        if (!std::exchange(has_told_rate_, true))
          session_.err() << "the destination limits the writes (" << ErrorText(status)
                         << "): going on more slowly\n";
      } else if (status.code() != Code::kUnavailable && status.code() != Code::kDeadlineExceeded &&
                 !IsOverloaded(status)) {
        return status;
      } else if (!std::exchange(told, true)) {
        session_.err() << "the destination does not respond (" << ErrorText(status) << "): trying again\n";
      }
      absl::SleepFor(kRetryEvery);
    }
  }

  Status Put(std::string key, const std::string& value) {
    if (Status status = MakeRoom(key.size() + value.size()); !status.ok()) return status;
    etcdserverpb::PutRequest& put = *txn_.add_success()->mutable_request_put();
    put.set_key(std::move(key));
    put.set_value(value);
    return {};
  }
  Status Delete(std::string key) {
    if (Status status = MakeRoom(key.size()); !status.ok()) return status;
    txn_.add_success()->mutable_request_delete_range()->set_key(std::move(key));
    return {};
  }
  Status Commit() {
    if (txn_.success_size() == 0) return {};
    etcdserverpb::TxnResponse response;
    Status status = Call(txn_, &response, Retry::kWrite);
    if (status.outcome_unknown())
      session_.err() << "The destination may have applied the last write, or may still apply it.\n";
    if (status.ok()) reporter_.Add(txn_.success_size());
    txn_.Clear();
    bytes_ = 0;
    return status;
  }

 private:
  Status MakeRoom(size_t bytes) {
    const bool full = static_cast<size_t>(txn_.success_size()) >= max_ops_ || bytes_ + bytes > kTxnBytes;
    if (full) {
      if (Status status = Commit(); !status.ok()) return status;
    }
    bytes_ += bytes;
    return {};
  }

  Client& client_;
  Session& session_;
  Reporter& reporter_;
  const size_t max_ops_;
  etcdserverpb::TxnRequest txn_;
  size_t bytes_ = 0;
  bool has_told_rate_ = false;
};

RangeRequest ListOf(const std::string& prefix) {
  RangeRequest request;
  request.set_key(prefix.empty() ? std::string(1, '\0') : prefix);
  request.set_range_end(base::PrefixRangeEnd(prefix));
  return request;
}

RangeRequest CountOf(const std::string& prefix) {
  RangeRequest request = ListOf(prefix);
  request.set_count_only(true);
  return request;
}

// Walks over the keys of a range in their order, a page at a time.
class KeyWalk {
 public:
  using Read = std::function<Status(const RangeRequest&, RangeResponse*)>;

  // Reads nothing yet.
  KeyWalk(Read read, RangeRequest request) : read_(std::move(read)), request_(std::move(request)) {
    request_.set_limit(kPageKeys);
    page_.set_more(true);
  }

  // Null at the end, and after an error. Valid until the next call.
  const mvccpb::KeyValue* Next() {
    if (next_ == page_.kvs_size() && page_.more()) {
      if (next_ > 0) request_.set_key(page_.kvs(next_ - 1).key() + '\0');
      next_ = 0;
      page_.Clear();
      status_ = read_(request_, &page_);
    }
    return status_.ok() && next_ < page_.kvs_size() ? &page_.kvs(next_++) : nullptr;
  }
  const Status& status() const { return status_; }

 private:
  const Read read_;
  RangeRequest request_;
  RangeResponse page_;
  int next_ = 0;
  Status status_;
};

// Cluster IDs alone do not tell: a restored copy has the ID of its original, and equal settings give equal IDs. So
// the source must also know a lease that the destination has just granted. A call that is refused counts as "no".
Result<bool> AreOneCluster(LastingCommand& source, Destination& destination) {
  etcdserverpb::LeaseTimeToLiveRequest question;
  etcdserverpb::LeaseTimeToLiveResponse of_source;
  etcdserverpb::LeaseTimeToLiveResponse of_destination;
  if (Status status = source.Call(question, &of_source); !status.ok())
    return embed::IsTransient(status) ? Result<bool>(status) : Result<bool>(false);
  if (!destination.Call(question, &of_destination, Retry::kRead).ok() ||
      of_source.header().cluster_id() != of_destination.header().cluster_id()) {
    return false;
  }
  etcdserverpb::LeaseGrantRequest grant;
  grant.set_ttl(kProbeLeaseSeconds);
  etcdserverpb::LeaseGrantResponse granted;
  if (!destination.Call(grant, &granted, Retry::kWrite).ok()) return false;
  question.set_id(granted.id());
  const bool is_known = source.Call(question, &of_source).ok() && of_source.grantedttl() > 0;
  etcdserverpb::LeaseRevokeRequest revoke;
  revoke.set_id(granted.id());
  etcdserverpb::LeaseRevokeResponse revoked;
  (void)destination.Call(revoke, &revoked, Retry::kWrite);  // otherwise it expires
  return is_known;
}

bool HasCertificate(const GlobalOptions& options) {
  return options.issuer || !options.cert.empty();
}

RangeRequest AccessProbe() {
  RangeRequest request;
  request.set_key("health");
  request.set_serializable(true);
  return request;
}

// Whether a client without a login and without a certificate can read. Silence or overload is an error.
Result<bool> IsOpenToAnybody(const GlobalOptions& own) {
  if (own.issuer) return false;  // the members of a cluster file demand a certificate
  GlobalOptions stranger = own;
  stranger.insecure_transport = !DemandsTls(own);
  stranger.user = stranger.password = stranger.auth_jwt_token = stranger.cert = stranger.key = "";
  // A member that demands a certificate ends the handshake, and the call then waits for its timeout.
  if (HasCertificate(own)) stranger.command_timeout = 2 * own.dial_timeout;
  const absl::StatusOr<std::unique_ptr<Client>> client = Client::Create(stranger);
  if (!client.ok()) return Status(Code::kInvalidArgument, std::string(client.status().message()));
  RangeResponse response;
  const Status read = (*client)->Call(AccessProbe(), &response, Retry::kRead);
  if (!embed::IsTransient(read) && !IsOverloaded(read)) return read.ok();
  if (HasCertificate(own) && (*client)->LacksCertificate()) return false;
  return Status(Code::kUnavailable, ErrorText(read));
}

class MirrorCommand final : public Command {
 public:
  void DefineFlags(FlagSet& flags) override {
    flags_ = &flags;
    flags.String("prefix", &prefix_, "only keys with this prefix");
    flags.Int64("rev", &revision_, "copy only the changes from this revision on");
    flags.Uint64("max-txn-ops", &max_txn_ops_, "changes in one transaction at the destination");
    flags.String("dest-prefix", &dest_prefix_, "prefix that replaces --prefix at the destination");
    flags.Bool("no-dest-prefix", &no_dest_prefix_, "remove --prefix from the keys at the destination");
    flags.Bool("prune", &prune_, "at the start, delete the keys at the destination that the source lacks");
    flags.Bool("keep-extra", &keep_extra_, "keep those keys, and do not read the destination");
    flags.String("dest-cert", &dest_.cert, "certificate of the client for the destination");
    flags.String("dest-key", &dest_.key, "key of that certificate");
    flags.String("dest-cacert", &dest_.cacert, "CAs that may sign the destination's certificate");
    flags.Bool("dest-insecure-transport", &dest_.insecure_transport,
               "plain text to the destination unless its address or a certificate says TLS");
    flags.String("dest-user", &dest_.user, "username[:password] at the destination");
    flags.String("dest-password", &dest_.password, "password of --dest-user");
    flags.Bool("dest-public", &dest_public_,
               "copy keys that need a login or a certificate to a destination that anybody can read");
  }

  Exit Run(Session& session, const std::vector<std::string>& args) override {
    if (args.size() != 1) return Fail(kExitBadArgs, "make-mirror takes one destination argument");
    if (no_dest_prefix_ && !dest_prefix_.empty()) {
      return Fail(kExitBadArgs,
                  "`--dest-prefix` and `--no-dest-prefix` cannot be set at the same time, choose one");
    }
    if (max_txn_ops_ == 0) return Fail(kExitBadArgs, "--max-txn-ops must be at least 1");
    if (Exit wrong = RefuseIdleFlags(session.output()); !wrong.ok()) return wrong;
    if (dest_prefix_.empty() && !no_dest_prefix_) dest_prefix_ = prefix_;
    CompleteDestination(session, args[0]);
    const absl::StatusOr<std::unique_ptr<Client>> client = Client::Create(dest_);
    if (!client.ok()) return Fail(kExitBadArgs, std::string(client.status().message()));
    if (Exit exit = session.LogIn(); !exit.ok()) return exit;

    LastingCommand source(session, *flags_);
    Reporter reporter(session.out());
    Destination destination(**client, session, reporter, max_txn_ops_);
    if (dest_prefix_.starts_with(prefix_)) {
      const Result<bool> same = AreOneCluster(source, destination);
      if (!same.ok()) return FailedCall(same.status());
      if (*same) {
        return Fail(
            kExitBadArgs,
            "the destination is the source cluster, so each copy would be copied again; set --prefix, and "
            "a --dest-prefix outside it");
      }
    }
    if (!dest_public_) {
      if (Exit refused = RefuseToPublish(session, source, destination); !refused.ok()) return refused;
    }
    if (revision_ > 1) return FailedCall(Follow(session, source, destination, revision_));
    RangeResponse now;
    if (Status status = source.Transfer(CountOf(prefix_), &now); !status.ok()) return FailedCall(status);
    const int64_t revision = now.header().revision();
    Exit settled = prune_ ? RefuseToPruneSource(destination, now.header().cluster_id()) : Success();
    if (settled.ok() && !keep_extra_) settled = SettleExtraKeys(session, source, destination, revision);
    if (!settled.ok()) return settled;
    if (Status status = CopyAll(source, destination, revision); !status.ok()) return FailedCall(status);
    return FailedCall(Follow(session, source, destination, revision + 1));
  }

 private:
  Exit RefuseIdleFlags(const CommandOutput& output) const {
    Exit wrong = Success();
    if (dest_.user.empty()) wrong = output.RefuseFlags({"dest-password"}, "without --dest-user");
    if (wrong.ok() && prune_) wrong = output.RefuseFlags({"keep-extra"}, "with --prune");
    if (wrong.ok() && revision_ > 1) wrong = output.RefuseFlags({"prune", "keep-extra"}, "with --rev");
    return wrong;
  }

  void CompleteDestination(Session& session, const std::string& endpoint) {
    const GlobalOptions& from = session.options();
    dest_.endpoints = {endpoint};
    dest_.flag_prefix = "--dest-";
    dest_.dial_timeout = from.dial_timeout;
    dest_.command_timeout = from.command_timeout;
    dest_.keepalive_time = from.keepalive_time;
    dest_.keepalive_timeout = from.keepalive_timeout;
    dest_.max_request_bytes = from.max_request_bytes;
    dest_.max_recv_bytes = from.max_recv_bytes;
    if (dest_.LacksPassword()) {
      dest_.password = AskPassword(session.in(), session.out(), "Destination Password: ");
    }
  }

  Exit RefuseToPublish(Session& session, LastingCommand& source, Destination& destination) const {
    const GlobalOptions& from = session.options();
    if (from.user.empty() && from.auth_jwt_token.empty() && !HasCertificate(from)) return Success();
    // These calls wait for a cluster that is away. The users need not have the permission.
    RangeResponse ignored;
    Result<bool> is_open = false;
    for (bool told = false;; told = true) {
      (void)destination.Call(AccessProbe(), &ignored, Retry::kRead);
      is_open = IsOpenToAnybody(dest_);
      if (!embed::IsTransient(is_open.status())) break;
      if (!told) {
        session.err() << "cannot tell whether anybody can read the destination ("
                      << is_open.status().message() << "): trying again. --dest-public skips this check\n";
      }
      absl::SleepFor(kRetryEvery);
    }
    if (!is_open.ok()) return FailedCall(is_open.status());
    if (!*is_open) return Success();
    do {
      const Status reached = source.Call(AccessProbe(), &ignored);
      is_open = embed::IsTransient(reached) ? Result<bool>(reached) : IsOpenToAnybody(from);
    } while (source.Repeats(is_open.status()));
    if (!is_open.ok()) return FailedCall(is_open.status());
    if (*is_open) return Success();
    return Fail(kExitBadArgs,
                "the source demands a login or a certificate, but anybody can read the destination. Turn on "
                "authentication there, or pass --dest-public to publish the keys");
  }

  std::string Renamed(const std::string& key) const {
    return base::StrCat(dest_prefix_, std::string_view(key).substr(prefix_.size()));
  }

  // Whether --prune would delete the originals. Equal cluster IDs alone do not tell, and AreOneCluster may miss it.
  Exit RefuseToPruneSource(Destination& destination, uint64_t source_id) const {
    if (prefix_ == dest_prefix_ || !prefix_.starts_with(dest_prefix_)) return Success();
    RangeResponse found;
    if (Status status = destination.Call(CountOf(prefix_), &found, Retry::kRead); !status.ok())
      return FailedCall(status);
    if (found.header().cluster_id() != source_id || found.count() == 0) return Success();
    return Fail(
        kExitBadArgs,
        "the destination seems to be the source cluster, and its prefix contains --prefix, so --prune "
        "would delete the originals; choose another --dest-prefix");
  }

  KeyWalk WalkSource(LastingCommand& source, int64_t revision, bool keys_only) const {
    RangeRequest request = ListOf(prefix_);
    request.set_revision(revision);
    request.set_keys_only(keys_only);
    return {[&source](const RangeRequest& page, RangeResponse* keys) { return source.Transfer(page, keys); },
            std::move(request)};
  }

  // Calls `take` for each key of the destination that the source lacks at `revision`.
  Exit ForEachExtraKey(LastingCommand& source, Destination& destination, int64_t revision,
                       const std::function<Status(const std::string&)>& take) const {
    RangeRequest keys_only = ListOf(dest_prefix_);
    keys_only.set_keys_only(true);
    KeyWalk copies([&destination](const RangeRequest& page,
                                  RangeResponse* keys) { return destination.Call(page, keys, Retry::kRead); },
                   keys_only);
    KeyWalk originals = WalkSource(source, revision, /*keys_only=*/true);
    const mvccpb::KeyValue* copy = copies.Next();
    const mvccpb::KeyValue* original = copy == nullptr ? nullptr : originals.Next();
    for (; copy != nullptr; copy = copies.Next()) {
      while (original != nullptr && Renamed(original->key()) < copy->key()) original = originals.Next();
      if (!originals.status().ok()) return FailedCall(originals.status());
      if (original != nullptr && Renamed(original->key()) == copy->key()) continue;
      if (Status taken = take(copy->key()); !taken.ok()) return FailedCall(taken);
    }
    if (copies.status().ok()) return Success();
    Exit failed = FailedCall(copies.status());
    failed.message +=
        "\nThe keys of the destination cannot be listed. --keep-extra copies without that check.";
    return failed;
  }

  // Keys that were deleted while no mirror ran look the same as keys that others have written at the destination. So only
  // the user can decide.
  Exit SettleExtraKeys(Session& session, LastingCommand& source, Destination& destination,
                       int64_t revision) const {
    int64_t count = 0;
    std::string names;
    Exit exit = ForEachExtraKey(source, destination, revision, [&](const std::string& key) {
      if (++count <= kNamedKeys) base::StrAppend(&names, "\n  ", Quote(key));
      return prune_ ? destination.Delete(key) : Status();
    });
    if (!exit.ok() || count == 0) return exit;
    if (count > kNamedKeys) base::StrAppend(&names, "\n  and ", count - kNamedKeys, " more");
    if (!prune_) {
      return Fail(
          kExitError,
          base::StrCat("the destination has keys that the source lacks, so nothing was copied:", names,
                       "\nThey may have been deleted while no mirror ran. --prune deletes them, and "
                       "--keep-extra keeps them."));
    }
    if (Status status = destination.Commit(); !status.ok()) return FailedCall(status);
    session.err() << "deleted the keys of the destination that the source lacks:" << names << "\n";
    return Success();
  }

  Status CopyAll(LastingCommand& source, Destination& destination, int64_t revision) const {
    KeyWalk originals = WalkSource(source, revision, /*keys_only=*/false);
    while (const mvccpb::KeyValue* kv = originals.Next()) {
      if (Status status = destination.Put(Renamed(kv->key()), kv->value()); !status.ok()) return status;
    }
    return originals.status().ok() ? destination.Commit() : originals.status();
  }

  // Returns why it cannot go on.
  Status Follow(Session& session, LastingCommand& source, Destination& destination, int64_t next) const {
    Status failed;
    WatchResponse response;
    const auto watch = source.Watch(KeyRange::Prefix(prefix_), {.from_revision = next},
                                    LastingCommand::WithoutLeader::kWait);
    const Status ended = session.client().Read(*watch, &response,
                                               [&] { return (failed = Apply(response, destination)).ok(); });
    if (!failed.ok()) return failed;
    return ended.ok() ? Status(Code::kCancelled, "the watch has ended") : ended;
  }

  // The changes of one revision become one transaction, unless they are more than --max-txn-ops.
  Status Apply(const WatchResponse& response, Destination& destination) const {
    if (response.compact_revision() != 0) return embed::StatusOf(Error::kCompacted);
    if (response.canceled()) return {Code::kCancelled, response.cancel_reason()};
    int64_t revision = 0;
    for (const mvccpb::Event& event : response.events()) {
      Status status;
      if (revision != 0 && event.kv().mod_revision() != revision) status = destination.Commit();
      revision = event.kv().mod_revision();
      if (!status.ok()) return status;
      status = event.type() == mvccpb::Event::PUT
                   ? destination.Put(Renamed(event.kv().key()), event.kv().value())
                   : destination.Delete(Renamed(event.kv().key()));
      if (!status.ok()) return status;
    }
    return destination.Commit();
  }

  FlagSet* flags_ = nullptr;
  std::string prefix_;
  std::string dest_prefix_;
  bool no_dest_prefix_ = false;
  bool dest_public_ = false;
  bool prune_ = false;
  bool keep_extra_ = false;
  int64_t revision_ = 0;
  uint64_t max_txn_ops_ = 128;
  GlobalOptions dest_;
};

}  // namespace

std::vector<CommandEntry> MirrorCommands() {
  return {{"make-mirror", "DESTINATION", "copy keys to another cluster, and each change that follows",
           [] { return std::make_unique<MirrorCommand>(); }}};
}

}  // namespace kvd::ctl
