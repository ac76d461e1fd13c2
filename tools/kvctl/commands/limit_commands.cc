// limit set, list and remove: limits for writes (common/formats/write_limit.h).
#include <algorithm>
#include <map>
#include <memory>
#include <string>
#include <vector>

#include "absl/functional/function_ref.h"
#include "absl/strings/escaping.h"
#include "absl/strings/str_format.h"
#include "base/binary_size.h"
#include "command.h"
#include "commands/limit_flags.h"
#include "commands/limit_store.h"
#include "common/formats/write_limit.h"
#include "etcdserverpb/rpc.pb.h"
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

class LimitSetCommand final : public Command {
 public:
  void DefineFlags(FlagSet& flags) override {
    flags.String("for-user", &limit_.user, kUserHelp);
    parts_.Define(flags);
  }

  Exit Run(Session& session, const std::vector<std::string>& args) override {
    if (const std::string error = ReadSubject(args, &limit_); !error.empty())
      return Fail(kExitBadArgs, error);
    if (Exit wrong = parts_.Read(/*for_user=*/!limit_.user.empty()); !wrong.ok()) return wrong;
    if (!parts_.has_any()) return Fail(kExitBadArgs, "give at least one of " + parts_.Names());
    if (StoresLimit(limit_.prefix)) {
      return Fail(kExitBadArgs, "the keys that store limits cannot have a limit");
    }
    if (Exit exit = StoreLimit(session.client(), parts_, &limit_); !exit.ok()) return exit;
    session.output().Set(LimitFields(limit_));
    session.out() << "OK\n";
    WarnIfNotInForce(session, !limit_.user.empty());
    return Success();
  }

 private:
  WriteLimit limit_;
  LimitFlags parts_;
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
    StoredLimits records;
    const Status stored = ReadStoredLimits(session.client(), &records);
    std::vector<WriteLimit>& limits = records.limits;
    if (!stored.ok() && stored.code() != Code::kPermissionDenied) return FailedCall(stored);
    // Members of etcd, and of the release before, do not tell the use.
    kvdpb::LimitsResponse response;
    const Status measured = session.client().Call(kvdpb::LimitsRequest(), &response, Retry::kRead);
    if (!measured.ok() && !stored.ok()) return FailedCall(stored);
    if (!measured.ok() && measured.code() != Code::kUnimplemented) return FailedCall(measured);
    for (const kvdpb::LimitUse& use : response.limits()) {
      const WriteLimit limit{use.prefix(), use.user(), use.max_bytes(), use.writes_per_second(),
                             use.bytes_per_second()};
      uses_[KeyOf(limit)] = use;
      if (!stored.ok()) limits.push_back(limit);
    }
    Print(session, records);
    const auto is_of_user = [](const WriteLimit& limit) { return !limit.user.empty(); };
    if (!limits.empty()) WarnIfNotInForce(session, std::ranges::any_of(limits, is_of_user));
    return Success();
  }

 private:
  // The columns of the parts that a limit of this kind can have.
  static std::string PartCells(bool of_user, absl::FunctionRef<std::string(const LimitPart&)> text) {
    std::string cells;
    for (const LimitPart& part : LimitParts()) {
      if (!of_user || part.is_for_users) absl::StrAppendFormat(&cells, " %12s", text(part));
    }
    return cells;
  }

  void Print(Session& session, const StoredLimits& stored) {
    const auto line = [](const std::string& prefix, const std::string& used, const std::string& parts,
                         const std::string& history, const std::string& fill) {
      return absl::StrFormat("%-40s %10s%s %10s %6s\n", prefix, used, parts, history, fill);
    };
    const auto column = [](const LimitPart& part) { return std::string(part.column); };
    std::string prefixes = line("prefix", "size", PartCells(false, column), "history", "full"), users;
    Node list = Node::List("limits");
    for (const WriteLimit& limit : stored.limits) {
      const std::string parts =
          PartCells(!limit.user.empty(), [&](const LimitPart& part) { return part.Shown(limit); });
      Node& node = list.Add(Node::Map("", LimitFields(limit)));
      if (!limit.user.empty()) {
        absl::StrAppendFormat(&users, "%-40s%s\n", absl::CHexEscape(limit.user), parts);
        continue;
      }
      const auto found = uses_.find(KeyOf(limit));
      if (found == uses_.end()) {
        for (const char* name : {"bytes", "historyBytes", "fill"}) node.Add(NullNode(name));
        prefixes += line(absl::CHexEscape(limit.prefix), "?", parts, "?", "?");
        continue;
      }
      const kvdpb::LimitUse& use = found->second;
      node.Add(Node::Number("bytes", use.bytes()));
      node.Add(Node::Number("historyBytes", use.old_bytes()));
      node.Add(Node::Literal("fill", absl::StrFormat("%.3f", use.fill())));
      prefixes += line(absl::CHexEscape(limit.prefix), base::RoundedBinarySize(use.bytes()), parts,
                       base::RoundedBinarySize(use.old_bytes()),
                       limit.max_bytes > 0 ? absl::StrFormat("%.0f %%", 100 * use.fill()) : "-");
    }
    for (const std::string& key : stored.invalid)
      absl::StrAppendFormat(&prefixes, "%-40s %23s\n", absl::CHexEscape(key), "invalid");
    session.out() << prefixes;
    if (!users.empty())
      session.out() << absl::StrFormat("\n%-40s%s\n", "user", PartCells(true, column)) << users;
    session.output().Set({std::move(list), TextsNode("invalid", stored.invalid)});
  }

  std::map<std::string, kvdpb::LimitUse> uses_;  // by the key of the limit
};

}  // namespace

std::vector<CommandEntry> LimitCommands() {
  return {{"limit set", "[prefix]",
           "limit the disk space or the writes of the keys with a prefix, or the writes of a user",
           [] { return std::make_unique<LimitSetCommand>(); }},
          {"limit list", "", "show the limits, and how much disk space the keys and their old revisions take",
           [] { return std::make_unique<LimitListCommand>(); }},
          {"limit remove", "[prefix]", "remove the limit of a prefix or user",
           [] { return std::make_unique<LimitRemoveCommand>(); }}};
}

}  // namespace kvd::ctl
