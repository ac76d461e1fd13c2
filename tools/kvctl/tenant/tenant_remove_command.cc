// tenant remove: deletes a tenant's keys, limits and role, after it has shown them. Its user stays without any right.
#include <memory>
#include <string>
#include <vector>

#include "absl/strings/ascii.h"
#include "absl/strings/str_join.h"
#include "base/key_interval.h"
#include "base/strings.h"
#include "commands/limit_store.h"
#include "etcdserverpb/rpc.pb.h"
#include "output/tree.h"
#include "tenant/tenants.h"
#include "undo/way_back.h"

namespace kvd::ctl {
namespace tenant {
namespace {

// What belongs to a tenant, beside its role and its keys.
struct Removal {
  bool user = false;
  std::vector<WriteLimit> limits;

  friend bool operator==(const Removal&, const Removal&) = default;
};

class TenantRemoveCommand final : public Command {
 public:
  void DefineFlags(FlagSet& flags) override {
    flags_ = &flags;
    flags.Bool("dry-run", &dry_run_, "show what would be deleted, and change nothing");
    flags.Bool("yes", &yes_, "do not ask before deleting");
  }

  Exit Run(Session& session, const std::vector<std::string>& args) override {
    if (Exit wrong = CheckName(args); !wrong.ok()) return wrong;
    name_ = args[0];
    Client& client = session.client();
    Removal removal;
    if (Exit refused = FindRemoval(client, &removal); !refused.ok()) return refused;
    if (const Status counted = CountKeys(client, name_, &keys_); !counted.ok()) return FailedCall(counted);
    Show(removal, session.out());
    if (dry_run_) {
      session.out() << "Nothing was deleted (--dry-run).\n";
    } else {
      if (Exit refused = Ask(session, removal); !refused.ok()) return refused;
      if (const Status deleted = Delete(client, removal); !deleted.ok()) {
        return Fail(kExitError,
                    ErrorText(deleted) + "\nA part of the tenant may be left. Run the command again.");
      }
      ShowOutcome(session.options(), session.out());
    }
    Node limits = Node::List("limits");
    for (const WriteLimit& limit : removal.limits) limits.Add(Node::Map("", {LimitSubject(limit)}));
    session.output().Set({Node::Text("name", name_), BoolNode("dryRun", dry_run_),
                          Node::Number("keys", keys_), std::move(limits),
                          revision_ > 0 ? Node::Number("revision", revision_) : NullNode("revision")});
    return Success();
  }

 private:
  Exit FindRemoval(Client& client, Removal* removal) {
    Accounts accounts;
    if (Exit read = ReadAccounts(client, &accounts); !read.ok()) return read;
    parts_ = FindParts(accounts, name_);
    auth_enabled_ = accounts.auth_enabled;
    if (!parts_.has_permission) {
      return Fail(kExitError, base::StrCat("there is no tenant ", name_,
                                           ": no role of that name may read and write the prefix ",
                                           PrefixOf(name_), ". `kvctl tenant list` shows the tenants"));
    }
    std::vector<std::string> shared;
    for (const auto* others : {&parts_.other_rights, &parts_.other_holders, &parts_.inner_writers})
      shared.insert(shared.end(), others->begin(), others->end());
    if (!shared.empty()) {
      return Fail(
          kExitError,
          base::StrCat(
              "nothing was deleted, because the user, the role or the keys may also be somebody else's: ",
              absl::StrJoin(shared, "; "), ". Revoke these rights first"));
    }
    StoredLimits stored;
    if (const Status read = ReadStoredLimits(client, &stored); !read.ok()) return FailedCall(read);
    removal->user = parts_.user_has_role;
    for (const WriteLimit& limit : stored.limits) {
      if (limit.prefix.starts_with(PrefixOf(name_)) || (removal->user && limit.user == name_))
        removal->limits.push_back(limit);
    }
    return Success();
  }

  void Show(const Removal& removal, std::ostream& out) const {
    out << "This deletes:\n  " << keys_ << (keys_ == 1 ? " key" : " keys") << " with the prefix "
        << PrefixOf(name_) << "\n";
    out << "  the role " << name_ << "\n";
    for (const WriteLimit& limit : removal.limits)
      out << "  the limit for " << (limit.user.empty() ? Printable(limit.prefix) : "the user " + name_)
          << "\n";
    out << "The user " << name_
        << (parts_.has_user && !removal.user ? " stays, because it does not have the tenant's role.\n"
                                             : " keeps the name reserved, without a role or a password.\n");
    for (const std::string& other : parts_.other_access) out << "Others reach these keys: " << other << ".\n";
    if (!auth_enabled_)
      out << "Authentication is off, so an API server that still runs will write new keys.\n";
    out << std::flush;
  }

  // The question may have been open for a long time, so the users and roles are read again.
  Exit Ask(Session& session, const Removal& shown) {
    if (yes_) return Success();
    session.output().prompt() << "Remove the tenant " << name_ << "? [yes/no] " << std::flush;
    std::string answer;
    base::ReadLine(session.in(), answer);
    absl::StripAsciiWhitespace(&answer);
    if (answer != "yes" && answer != "y")
      return Fail(kExitError, "nothing was deleted: the answer was not \"yes\". Scripts use --yes");
    Removal now;
    if (Exit refused = FindRemoval(session.client(), &now); !refused.ok()) return refused;
    if (now == shown) return Success();
    return Fail(kExitError,
                "nothing was deleted, because the tenant has changed meanwhile. Run the command again");
  }

  // The user loses its role before the keys go, so that it writes no new ones. Its limit goes before that, because only the
  // role shows whose limit that is.
  Status Delete(Client& client, const Removal& removal) {
    if (Status deleted = DeleteLimits(client, removal, /*of_user=*/true); !deleted.ok()) return deleted;
    if (removal.user) {
      etcdserverpb::AuthUserDeleteRequest user;
      user.set_name(name_);
      Status deleted = ChangeOnce<etcdserverpb::AuthUserDeleteResponse>(client, user, Error::kUserNotFound);
      if (!deleted.ok()) return deleted;
    }
    if (Status added = AddUser(client, name_); !added.ok()) return added;
    if (Status deleted = DeleteKeys(client); !deleted.ok()) return deleted;
    if (Status deleted = DeleteLimits(client, removal, /*of_user=*/false); !deleted.ok()) return deleted;
    etcdserverpb::AuthRoleDeleteRequest role;
    role.set_role(name_);
    return ChangeOnce<etcdserverpb::AuthRoleDeleteResponse>(client, role, Error::kRoleNotFound);
  }

  Status DeleteKeys(Client& client) {
    etcdserverpb::DeleteRangeRequest request;
    request.set_key(PrefixOf(name_));
    request.set_range_end(base::PrefixRangeEnd(request.key()));
    etcdserverpb::DeleteRangeResponse response;
    Status status = client.Transfer(request, &response, Retry::kWrite);
    keys_ = response.deleted();
    if (keys_ > 0) revision_ = response.header().revision() - 1;
    return status;
  }

  static Status DeleteLimits(Client& client, const Removal& removal, bool of_user) {
    for (const WriteLimit& limit : removal.limits) {
      if (limit.user.empty() == of_user) continue;
      etcdserverpb::DeleteRangeRequest request;
      request.set_key(KeyOf(limit));
      etcdserverpb::DeleteRangeResponse response;
      if (Status status = client.Call(request, &response, Retry::kWrite); !status.ok()) return status;
    }
    return Status();
  }

  void ShowOutcome(const GlobalOptions& options, std::ostream& out) const {
    out << "The tenant " << name_ << " is removed.\n";
    if (revision_ == 0) return;
    out << "To get its keys back, add it again with --adopt, and run: "
        << undo::WayBack(*flags_, options, PrefixOf(name_), revision_) << "\n";
  }

  const FlagSet* flags_ = nullptr;
  bool dry_run_ = false;
  bool yes_ = false;

  std::string name_;
  Parts parts_;
  bool auth_enabled_ = false;
  int64_t keys_ = 0;
  int64_t revision_ = 0;  // the last one with the keys; 0: none was deleted
};

}  // namespace
}  // namespace tenant

std::vector<CommandEntry> TenantRemoveCommands() {
  return {{"tenant remove", "NAME", "delete a tenant with all its keys",
           [] { return std::make_unique<tenant::TenantRemoveCommand>(); }}};
}

}  // namespace kvd::ctl
