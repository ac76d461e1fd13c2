// Commands that documents of etcd 2 use: set, mk, ls, rm and cluster-health, with the keys of API 3.
#include <memory>

#include "absl/strings/str_format.h"
#include "base/key_interval.h"
#include "base/strings.h"
#include "command.h"
#include "commands/endpoint_health.h"
#include "etcdserverpb/rpc.pb.h"

namespace kvd::ctl {
namespace {

// set KEY VALUE, and mk KEY VALUE, which fails if the key exists. Both print the value.
class SetCommand final : public Command {
 public:
  explicit SetCommand(bool only_new) : only_new_(only_new) {}

  Exit Run(Session& session, const std::vector<std::string>& args) override {
    if (args.size() != 2) return Fail(kExitBadArgs, "give a key and a value");
    etcdserverpb::TxnRequest txn;
    if (only_new_) {
      etcdserverpb::Compare& compare = *txn.add_compare();
      compare.set_target(etcdserverpb::Compare::CREATE);
      compare.set_key(args[0]);
      compare.set_create_revision(0);
    }
    etcdserverpb::PutRequest& put = *txn.add_success()->mutable_request_put();
    put.set_key(args[0]);
    put.set_value(args[1]);
    etcdserverpb::TxnResponse response;
    const Status status = session.client().Call(txn, &response, Retry::kWrite);
    if (!status.ok()) return FailedCall(status);
    if (!response.succeeded())
      return Fail(kExitBadFeature, base::StrCat("Key already exists (", args[0], ")"));
    session.output().Set({Node::Text("key", args[0]), Node::Text("value", args[1]),
                          Node::Number("revision", response.header().revision())});
    session.out() << args[1] << "\n";
    return Success();
  }

 private:
  const bool only_new_;
};

class RmCommand final : public Command {
 public:
  void DefineFlags(FlagSet& flags) override {
    flags.Bool("recursive", &recursive_, "the key and all keys below it", 'r');
  }

  Exit Run(Session& session, const std::vector<std::string>& args) override {
    if (args.size() != 1) return Fail(kExitBadArgs, "give one key");
    etcdserverpb::TxnRequest txn;
    txn.add_success()->mutable_request_delete_range()->set_key(args[0]);
    if (recursive_) {
      const std::string below = args[0].ends_with('/') ? args[0] : args[0] + "/";
      etcdserverpb::DeleteRangeRequest& del = *txn.add_success()->mutable_request_delete_range();
      del.set_key(below);
      del.set_range_end(base::PrefixRangeEnd(below));
    }
    etcdserverpb::TxnResponse response;
    const Status status = session.client().Call(txn, &response, Retry::kWrite);
    if (!status.ok()) return FailedCall(status);
    int64_t deleted = 0;
    for (const etcdserverpb::ResponseOp& op : response.responses())
      deleted += op.response_delete_range().deleted();
    session.output().SetOne(Node::Number("deleted", deleted));
    return deleted > 0 ? Success() : Fail(kExitBadFeature, base::StrCat("Key not found (", args[0], ")"));
  }

 private:
  bool recursive_ = false;
};

// Shows what is directly below a directory: keys, and directories with a slash at the end.
class LsCommand final : public Command {
 public:
  void DefineFlags(FlagSet& flags) override {
    flags.Bool("recursive", &recursive_, "all keys below it", 'r');
  }

  Exit Run(Session& session, const std::vector<std::string>& args) override {
    if (args.size() > 1) return Fail(kExitBadArgs, "give at most one directory");
    std::string directory = args.empty() ? "/" : args[0];
    if (!directory.empty() && !directory.ends_with('/')) directory += '/';
    etcdserverpb::RangeRequest request;
    request.set_key(directory.empty() ? std::string(1, '\0') : directory);
    request.set_range_end(base::PrefixRangeEnd(directory));
    request.set_keys_only(true);
    request.set_limit(kPageKeys);
    Node keys = Node::List("keys");
    while (true) {
      etcdserverpb::RangeResponse page;
      const Status status = session.client().Call(request, &page, Retry::kRead);
      if (!status.ok()) return FailedCall(status);
      if (page.kvs_size() == 0) break;
      request.set_revision(page.header().revision());
      std::string next;
      for (const mvccpb::KeyValue& kv : page.kvs()) {
        if (!next.empty() && kv.key() < next) continue;
        const size_t slash = recursive_ ? std::string::npos : kv.key().find('/', directory.size());
        const std::string name = kv.key().substr(0, slash == std::string::npos ? slash : slash + 1);
        if (session.output().wants_result()) keys.Add(Node::Text("", name));
        session.out() << name << "\n";
        // The next page begins after the directory, however many keys it has.
        next = slash == std::string::npos ? kv.key() + '\0'
                                          : base::PrefixRangeEnd(kv.key().substr(0, slash + 1));
      }
      if (!page.more() || next == std::string(1, '\0')) break;
      request.set_key(next);
    }
    session.output().SetOne(std::move(keys));
    return Success();
  }

 private:
  static constexpr int64_t kPageKeys = 1000;
  bool recursive_ = false;
};

class ClusterHealthCommand final : public Command {
 public:
  Exit Run(Session& session, const std::vector<std::string>&) override {
    etcdserverpb::MemberListResponse members;
    const Status status = session.client().Call(etcdserverpb::MemberListRequest(), &members, Retry::kRead);
    if (!status.ok()) return FailedCall(status);
    int healthy = 0;
    Node list = Node::List("members");
    for (const etcdserverpb::Member& member : members.members()) {
      const std::string id = absl::StrFormat("%x", member.id());
      Node& entry = list.Add(Node::Map("", {Node::Text("name", member.name()), Node::Text("id", id)}));
      if (member.clienturls().empty()) {
        entry.Add(BoolNode("healthy", false));
        session.out() << "member " << id << " is unreachable: no available published client urls\n";
        continue;
      }
      const EndpointHealth health =
          CheckEndpointHealth(session.client(), member.clienturls(0), session.options().command_timeout);
      healthy += health.healthy ? 1 : 0;
      entry.Add(BoolNode("healthy", health.healthy));
      session.out() << "member " << id
                    << (health.healthy ? " is healthy: got healthy result from "
                                       : " is unhealthy: got no result from ")
                    << health.endpoint << "\n";
      if (!health.healthy) session.err() << health.endpoint << ": " << health.error << "\n";
    }
    const bool all = healthy == members.members_size();
    const char* const state = all                                    ? "healthy"
                              : healthy > members.members_size() / 2 ? "degraded"
                                                                     : "unhealthy";
    session.out() << "cluster is " << state << "\n";
    session.output().Set({Node::Text("state", state), std::move(list)});
    return all ? Success() : Fail(kExitInterrupted, "");
  }
};

}  // namespace

std::vector<CommandEntry> OldCommands() {
  return {
      {"set", "KEY VALUE", "put, as etcd 2 names it", [] { return std::make_unique<SetCommand>(false); }},
      {"mk", "KEY VALUE", "put a key that does not exist yet",
       [] { return std::make_unique<SetCommand>(true); }},
      {"rm", "KEY", "del, as etcd 2 names it", [] { return std::make_unique<RmCommand>(); }},
      {"ls", "[DIRECTORY]", "show the keys and directories below a directory",
       [] { return std::make_unique<LsCommand>(); }},
      {"cluster-health", "", "check each member", [] { return std::make_unique<ClusterHealthCommand>(); }},
  };
}

}  // namespace kvd::ctl
