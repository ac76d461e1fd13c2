// tenant list: the tenants with their sizes and limits, and what is wrong with each.
#include <algorithm>
#include <memory>
#include <string>
#include <vector>

#include "absl/strings/str_format.h"
#include "base/binary_size.h"
#include "base/strings.h"
#include "commands/limit_flags.h"
#include "commands/limit_store.h"
#include "kvdpb/usage.pb.h"
#include "tenant/tenants.h"

namespace kvd::ctl {
namespace tenant {
namespace {

std::vector<std::string> ProblemsOfTenant(const std::string& name, const Parts& parts, bool has_limit) {
  std::vector<std::string> problems;
  const std::string advice = base::StrCat("; `kvctl tenant add ", name, "` adds it");
  if (!has_limit) problems.push_back("it has no limit" + advice);
  if (!parts.user_has_role) problems.push_back("it has no user with its role" + advice);
  for (const auto* others :
       {&parts.other_rights, &parts.other_holders, &parts.inner_writers, &parts.other_access})
    problems.insert(problems.end(), others->begin(), others->end());
  return problems;
}

class TenantListCommand final : public Command {
 public:
  Exit Run(Session& session, const std::vector<std::string>& args) override {
    if (!args.empty()) return Fail(kExitBadArgs, "tenant list takes no arguments");
    Client& client = session.client();
    if (Exit read = ReadAccounts(client, &accounts_); !read.ok()) return read;
    Status status = ReadStoredLimits(client, &stored_);
    if (status.ok()) status = client.Call(kvdpb::LimitsRequest(), &uses_, Retry::kRead);
    // A member of etcd does not tell the use.
    if (!status.ok() && status.code() != Code::kUnimplemented) return FailedCall(status);

    absl::StrAppendFormat(&table_, "%-24s %9s %10s", "tenant", "keys", "size");
    for (const LimitPart& part : LimitParts()) absl::StrAppendFormat(&table_, " %12s", part.column);
    absl::StrAppendFormat(&table_, " %6s\n", "full");
    for (const std::string& name : TenantNames(accounts_)) {
      int64_t keys = 0;
      if (status = CountKeys(client, name, &keys); !status.ok()) return FailedCall(status);
      AddRow(name, keys);
    }
    session.out() << table_ << (notes_.empty() ? "" : "\n") << notes_;
    if (!list_.children.empty()) {
      if (!accounts_.auth_enabled)
        session.err() << "Warning: authentication is off, so every client can read and write the keys of all "
                         "tenants.\n";
      WarnIfNotInForce(session, /*for_users=*/false);
    }
    session.output().Set({std::move(list_), BoolNode("authEnabled", accounts_.auth_enabled)});
    return Success();
  }

 private:
  void AddRow(const std::string& name, int64_t keys) {
    const std::string prefix = PrefixOf(name);
    const auto stored = std::ranges::find(stored_.limits, prefix, &WriteLimit::prefix);
    const bool has_limit = stored != stored_.limits.end();
    const WriteLimit limit = has_limit ? *stored : WriteLimit{.prefix = prefix};
    const auto use = std::find_if(uses_.limits().begin(), uses_.limits().end(),
                                  [&](const kvdpb::LimitUse& one) { return one.prefix() == prefix; });
    const bool is_measured = use != uses_.limits().end();
    const std::vector<std::string> problems = ProblemsOfTenant(name, FindParts(accounts_, name), has_limit);

    absl::StrAppendFormat(&table_, "%-24s %9d %10s", name, keys,
                          is_measured ? base::RoundedBinarySize(use->bytes()) : "?");
    for (const LimitPart& part : LimitParts()) absl::StrAppendFormat(&table_, " %12s", part.Shown(limit));
    absl::StrAppendFormat(
        &table_, " %6s\n",
        is_measured && limit.max_bytes > 0 ? absl::StrFormat("%.0f %%", 100 * use->fill()) : "-");
    for (const std::string& problem : problems) base::StrAppend(&notes_, name, ": ", problem, "\n");

    Node& node = list_.Add(Node::Map("", {Node::Text("name", name), Node::Number("keys", keys)}));
    for (Node& field : LimitFields(limit)) node.Add(std::move(field));
    node.Add(is_measured ? Node::Number("bytes", use->bytes()) : NullNode("bytes"));
    node.Add(is_measured ? Node::Literal("fill", absl::StrFormat("%.3f", use->fill())) : NullNode("fill"));
    node.Add(TextsNode("notes", problems));
  }

  Accounts accounts_;
  StoredLimits stored_;
  kvdpb::LimitsResponse uses_;
  std::string table_, notes_;
  Node list_ = Node::List("tenants");
};

}  // namespace
}  // namespace tenant

std::vector<CommandEntry> TenantListCommands() {
  return {{"tenant list", "", "show the tenants with their sizes and limits, and who else reaches their keys",
           [] { return std::make_unique<tenant::TenantListCommand>(); }}};
}

}  // namespace kvd::ctl
