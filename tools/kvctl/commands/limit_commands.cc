// limit set, list and remove: limits for writes (common/formats/write_limit.h).
#include <algorithm>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "absl/strings/escaping.h"
#include "absl/strings/str_format.h"
#include "base/byte_size.h"
#include "base/key_interval.h"
#include "base/strings.h"
#include "command.h"
#include "common/formats/write_limit.h"
#include "etcdserverpb/rpc.pb.h"
#include "go_format.h"
#include "kvdpb/usage.pb.h"

namespace kvd::ctl {
namespace {

constexpr char kUserHelp[] = "the limit is for what this user writes, instead of the keys with a prefix";

// Takes the prefix from the arguments, unless the limit is for a user. Returns an error or "".
std::string ReadSubject(const std::vector<std::string>& args, WriteLimit* limit) {
  if (args.size() > 1 || args.empty() == limit->user.empty()) {
    return "this command takes a prefix, which may be empty, or --for-user";
  }
  if (!args.empty()) limit->prefix = args[0];
  return "";
}

// Reads the records below one of WriteLimit::kKeys.
Status ReadLimits(Session& session, std::string_view keys, etcdserverpb::RangeResponse* answer) {
  etcdserverpb::RangeRequest request;
  request.set_key(std::string(keys));
  request.set_range_end(base::PrefixRangeEnd(keys));
  return session.client().Call(request, answer, Retry::kRead);
}

// Stored limits are not in force on a member of etcd, nor for users while nobody logs in.
void WarnIfNotInForce(Session& session, bool for_users) {
  kvdpb::SpaceRequest request;
  request.set_prefix(std::string(WriteLimit::kUserKeys));
  request.set_most(1);
  kvdpb::SpaceResponse space;
  if (session.client().Call(request, &space, Retry::kRead).code() == Code::kUnimplemented) {
    session.err() << "Warning: this member runs etcd, which does not enforce limits.\n";
  }
  if (!for_users) return;
  etcdserverpb::AuthStatusResponse auth;
  const Status status = session.client().Call(etcdserverpb::AuthStatusRequest(), &auth, Retry::kRead);
  if (status.ok() && !auth.enabled()) {
    session.err() << "Warning: limits for users are not in force until authentication is enabled.\n";
  }
}

Node LimitSubject(const WriteLimit& limit) {
  return limit.user.empty() ? Node::Text("prefix", limit.prefix) : Node::Text("user", limit.user);
}

std::vector<Node> LimitFields(const WriteLimit& limit) {
  return {LimitSubject(limit), Node::Number("maxBytes", limit.max_bytes),
          Node::Number("writesPerSecond", limit.writes_per_second)};
}

class LimitSetCommand final : public Command {
 public:
  void DefineFlags(FlagSet& flags) override {
    flags_ = &flags;
    flags.String("for-user", &limit_.user, kUserHelp);
    flags.String(
        "max-bytes", &max_bytes_,
        "disk space for the keys and their values; also for their history while space is short: 1GiB");
    flags.Int64("writes-per-second", &limit_.writes_per_second,
                "changed keys per second, in the whole cluster");
  }

  Exit Run(Session& session, const std::vector<std::string>& args) override {
    if (const std::string error = ReadSubject(args, &limit_); !error.empty())
      return Fail(kExitBadArgs, error);
    if (!max_bytes_.empty()) {
      const absl::StatusOr<uint64_t> bytes = base::ParseByteSize(max_bytes_);
      if (!bytes.ok())
        return Fail(kExitBadArgs, base::StrCat("invalid --max-bytes: ", bytes.status().message()));
      limit_.max_bytes = static_cast<int64_t>(std::min<uint64_t>(*bytes, INT64_MAX));
    }
    if (limit_.writes_per_second < 0 || (max_bytes_.empty() && keeps_rate())) {
      return Fail(kExitBadArgs, "give --max-bytes, --writes-per-second or both, greater than 0");
    }
    if (!limit_.user.empty() && limit_.max_bytes > 0) {
      return Fail(kExitBadArgs, "--max-bytes is for keys with a prefix: keys do not belong to a user");
    }
    if (StoresLimit(limit_.prefix)) {
      return Fail(kExitBadArgs, "the keys that store limits cannot have a limit");
    }
    if (Exit exit = Store(session); !exit.ok()) return exit;
    session.output().Set(LimitFields(limit_));
    session.out() << "OK\n";
    WarnIfNotInForce(session, !limit_.user.empty());
    return Success();
  }

 private:
  bool keeps_bytes() const { return max_bytes_.empty() && limit_.user.empty(); }
  bool keeps_rate() const { return !flags_->Changed("writes-per-second"); }

  // Takes the omitted settings from the stored limit. `txn` then fails if that limit changes.
  Exit KeepOmitted(Session& session, etcdserverpb::TxnRequest& txn) {
    if (!keeps_bytes() && !keeps_rate()) return Success();
    etcdserverpb::RangeRequest request;
    request.set_key(KeyOf(limit_));
    etcdserverpb::RangeResponse response;
    const Status status = session.client().Call(request, &response, Retry::kRead);
    if (status.code() == Code::kPermissionDenied) {
      return Fail(kExitError, ErrorText(status) +
                                  "\nA user who may write this limit but not read it must give both "
                                  "--max-bytes and --writes-per-second; 0 is no limit.");
    }
    if (!status.ok()) return FailedCall(status);
    const mvccpb::KeyValue kv = response.kvs().empty() ? mvccpb::KeyValue() : response.kvs(0);
    const WriteLimit stored = ParseLimit(kv.key(), kv.value()).value_or(WriteLimit());
    if (keeps_bytes()) limit_.max_bytes = stored.max_bytes;
    if (keeps_rate()) limit_.writes_per_second = stored.writes_per_second;
    etcdserverpb::Compare& compare = *txn.add_compare();
    compare.set_key(request.key());
    compare.set_target(etcdserverpb::Compare::MOD);
    compare.set_mod_revision(kv.mod_revision());
    return Success();
  }

  Exit CheckLimit() const {
    if (limit_.max_bytes == 0 && limit_.writes_per_second == 0)
      return Fail(kExitBadArgs, "nothing would be limited; `kvctl limit remove` removes a limit");
    if (ParseLimit(KeyOf(limit_), ValueOf(limit_))) return Success();
    return Fail(kExitBadArgs, base::StrCat("the prefix or name is too long: a limit takes at most ",
                                           WriteLimit::kMostBytes, " bytes"));
  }

  // A member counts only the new limits of its own clients. The comparison also stops those that reach several
  // members at once. It fails only if another limit was added, so the attempts end when no place is left.
  Exit Store(Session& session) {
    const std::string_view keys = limit_.user.empty() ? WriteLimit::kPrefixKeys : WriteLimit::kUserKeys;
    for (size_t attempt = 0; attempt <= 2 * WriteLimit::kMostLimits; ++attempt) {
      etcdserverpb::TxnRequest txn;
      if (Exit exit = KeepOmitted(session, txn); !exit.ok()) return exit;
      if (Exit exit = CheckLimit(); !exit.ok()) return exit;
      etcdserverpb::PutRequest& put = *txn.add_success()->mutable_request_put();
      put.set_key(KeyOf(limit_));
      put.set_value(ValueOf(limit_));
      etcdserverpb::RangeResponse stored;
      Status status = ReadLimits(session, keys, &stored);
      if (status.ok()) {
        if (IsOneTooMany(stored)) {
          return Fail(kExitError, base::StrCat("too many limits: there can be ", WriteLimit::kMostLimits,
                                               " for ", limit_.user.empty() ? "prefixes" : "users",
                                               "; remove one first (kvctl limit list)"));
        }
        etcdserverpb::Compare& compare = *txn.add_compare();
        compare.set_key(std::string(keys));
        compare.set_range_end(base::PrefixRangeEnd(keys));
        compare.set_target(etcdserverpb::Compare::CREATE);
        compare.set_result(etcdserverpb::Compare::LESS);
        compare.set_create_revision(stored.header().revision() + 1);
      } else if (status.code() != Code::kPermissionDenied) {
        return FailedCall(status);  // a user may write a limit without the permission to read all of them
      }
      etcdserverpb::TxnResponse response;
      status = session.client().Call(txn, &response, Retry::kWrite);
      if (!status.ok()) return FailedCall(status);
      if (response.succeeded()) return Success();
    }
    return Fail(kExitError, "other clients keep changing limits; try again");
  }

  bool IsOneTooMany(const etcdserverpb::RangeResponse& stored) const {
    size_t count = 0;
    for (const mvccpb::KeyValue& kv : stored.kvs()) {
      if (!ParseLimit(kv.key(), kv.value())) continue;
      if (kv.key() == KeyOf(limit_)) return false;
      ++count;
    }
    return count >= WriteLimit::kMostLimits;
  }

  WriteLimit limit_;
  std::string max_bytes_;
  const FlagSet* flags_ = nullptr;
};

class LimitRemoveCommand final : public Command {
 public:
  void DefineFlags(FlagSet& flags) override { flags.String("for-user", &limit_.user, kUserHelp); }

  Exit Run(Session& session, const std::vector<std::string>& args) override {
    if (const std::string error = ReadSubject(args, &limit_); !error.empty())
      return Fail(kExitBadArgs, error);
    etcdserverpb::DeleteRangeRequest request;
    request.set_key(KeyOf(limit_));
    etcdserverpb::DeleteRangeResponse answer;
    const Status status = session.client().Call(request, &answer, Retry::kWrite);
    if (!status.ok()) return FailedCall(status);
    if (answer.deleted() == 0) return Fail(kExitError, "there is no such limit");
    session.output().SetOne(LimitSubject(limit_));
    session.out() << "OK\n";
    return Success();
  }

 private:
  WriteLimit limit_;
};

class LimitListCommand final : public Command {
 public:
  Exit Run(Session& session, const std::vector<std::string>& args) override {
    if (!args.empty()) return Fail(kExitBadArgs, "limit list takes no arguments");
    std::vector<WriteLimit> limits;
    const Status stored = ReadStored(session, &limits);
    if (!stored.ok() && stored.code() != Code::kPermissionDenied) return FailedCall(stored);
    // Members of etcd, and of the release before, do not tell the use.
    kvdpb::LimitsResponse response;
    const Status measured = session.client().Call(kvdpb::LimitsRequest(), &response, Retry::kRead);
    if (!measured.ok() && !stored.ok()) return FailedCall(stored);
    if (!measured.ok() && measured.code() != Code::kUnimplemented) return FailedCall(measured);
    for (const kvdpb::LimitUse& use : response.limits()) {
      const WriteLimit limit{use.prefix(), use.user(), use.max_bytes(), use.writes_per_second()};
      uses_[KeyOf(limit)] = use;
      if (!stored.ok()) limits.push_back(limit);
    }
    Print(session, limits);
    const auto is_of_user = [](const WriteLimit& limit) { return !limit.user.empty(); };
    if (!limits.empty()) WarnIfNotInForce(session, std::ranges::any_of(limits, is_of_user));
    return Success();
  }

 private:
  // Those for prefixes come first. Nothing is added after an error.
  Status ReadStored(Session& session, std::vector<WriteLimit>* limits) {
    etcdserverpb::RangeResponse all;
    for (const std::string_view keys : WriteLimit::kKeys) {
      etcdserverpb::RangeResponse some;
      if (Status status = ReadLimits(session, keys, &some); !status.ok()) return status;
      all.MergeFrom(some);
    }
    for (const mvccpb::KeyValue& kv : all.kvs()) {
      if (const std::optional<WriteLimit> limit = ParseLimit(kv.key(), kv.value())) {
        limits->push_back(*limit);
      } else {
        invalid_.push_back(kv.key());
      }
    }
    return Status();
  }

  void Print(Session& session, const std::vector<WriteLimit>& limits) {
    const auto size = [](int64_t bytes) { return HumanBytes(static_cast<uint64_t>(bytes)); };
    const auto line = [](const std::string& prefix, const std::string& used, const std::string& most,
                         const std::string& writes, const std::string& history, const std::string& fill) {
      return absl::StrFormat("%-40s %10s %10s %12s %10s %6s\n", prefix, used, most, writes, history, fill);
    };
    std::string prefixes = line("prefix", "size", "max bytes", "max writes/s", "history", "full"), users;
    Node list = Node::List("limits");
    for (const WriteLimit& limit : limits) {
      const std::string rate = limit.writes_per_second > 0 ? std::to_string(limit.writes_per_second) : "-";
      Node& node = list.Add(Node::Map("", LimitFields(limit)));
      if (!limit.user.empty()) {
        absl::StrAppendFormat(&users, "%-40s %12s\n", absl::CHexEscape(limit.user), rate);
        continue;
      }
      const std::string most = limit.max_bytes > 0 ? size(limit.max_bytes) : "-";
      const auto found = uses_.find(KeyOf(limit));
      if (found == uses_.end()) {
        for (const char* name : {"bytes", "historyBytes", "fill"}) node.Add(NullNode(name));
        prefixes += line(absl::CHexEscape(limit.prefix), "?", most, rate, "?", "?");
        continue;
      }
      const kvdpb::LimitUse& use = found->second;
      node.Add(Node::Number("bytes", use.bytes()));
      node.Add(Node::Number("historyBytes", use.old_bytes()));
      node.Add(Node::Literal("fill", absl::StrFormat("%.3f", use.fill())));
      prefixes += line(absl::CHexEscape(limit.prefix), size(use.bytes()), most, rate, size(use.old_bytes()),
                       limit.max_bytes > 0 ? absl::StrFormat("%.0f %%", 100 * use.fill()) : "-");
    }
    for (const std::string& key : invalid_)
      prefixes += line(absl::CHexEscape(key), "", "invalid", "", "", "");
    session.out() << prefixes;
    if (!users.empty()) session.out() << absl::StrFormat("\n%-40s %12s\n", "user", "max writes/s") << users;
    session.output().Set({std::move(list), TextsNode("invalid", invalid_)});
  }

  std::map<std::string, kvdpb::LimitUse> uses_;  // by the key of the limit
  std::vector<std::string> invalid_;
};

}  // namespace

std::vector<CommandEntry> LimitCommands() {
  return {{"limit set", "[prefix]",
           "limit the disk space or the writes of the keys with a prefix, or the writes of a user",
           [] { return std::make_unique<LimitSetCommand>(); }},
          {"limit list", "", "show the limits, and how much disk space the keys and their history take",
           [] { return std::make_unique<LimitListCommand>(); }},
          {"limit remove", "[prefix]", "remove the limit of a prefix or user",
           [] { return std::make_unique<LimitRemoveCommand>(); }}};
}

}  // namespace kvd::ctl
