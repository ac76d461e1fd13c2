// tenant add: makes the parts of a tenant that are missing, and prints the flags for its API server.
#include <algorithm>
#include <filesystem>
#include <memory>
#include <string>
#include <system_error>
#include <vector>

#include "absl/strings/str_join.h"
#include "absl/strings/str_replace.h"
#include "absl/strings/str_split.h"
#include "base/strings.h"
#include "client_files.h"
#include "commands/limit_flags.h"
#include "commands/limit_store.h"
#include "etcdserverpb/rpc.pb.h"
#include "tenant/tenant_cost.h"
#include "tenant/tenants.h"

namespace kvd::ctl {
namespace tenant {
namespace {

class TenantAddCommand final : public Command {
 public:
  void DefineFlags(FlagSet& flags) override {
    limit_flags_.Define(flags);
    flags.String("output", &directory_,
                 "with a cluster file: the directory for the tenant's certificate files");
    flags.Duration("lifetime", &lifetime_, "with a cluster file: the lifetime of that certificate");
    flags.Bool("adopt", &adopt_, "give the tenant keys below /NAME/, or a user NAME, that exist already");
  }

  Exit Run(Session& session, const std::vector<std::string>& args) override {
    if (Exit wrong = CheckArguments(session, args); !wrong.ok()) return wrong;
    name_ = args[0];
    Client& client = session.client();
    Accounts accounts;
    if (Exit read = ReadAccounts(client, &accounts); !read.ok()) return read;
    const Parts parts = FindParts(accounts, name_);
    if (Exit taken = RefuseWhatIsTaken(client, parts); !taken.ok()) return taken;
    if (const Status read = ReadEndpoints(client); !read.ok()) return FailedCall(read);
    Exit made = MakeParts(client, parts);
    if (made.ok()) made = FindFiles(session.options());
    if (!made.ok()) {
      made.message +=
          "\nThe tenant is not complete. When you have removed the cause, run the command again, and add "
          "--adopt.";
      return made;
    }
    PrintFlags(session, accounts.auth_enabled);
    PrintSummary(session, parts);
    PrintAdvice(session, accounts.auth_enabled, parts);
    return Success();
  }

 private:
  Exit CheckArguments(Session& session, const std::vector<std::string>& args) {
    if (Exit wrong = CheckName(args); !wrong.ok()) return wrong;
    if (Exit wrong = limit_flags_.Read(/*for_user=*/false); !wrong.ok()) return wrong;
    for (const LimitPart& part : LimitParts()) limit_.*part.value = part.tenant_default;
    limit_flags_.ApplyTo(limit_);
    if (limit_ == WriteLimit())
      return Fail(kExitBadArgs, "a tenant needs a limit, but all of its limits are 0");
    if (lifetime_ < absl::Seconds(1)) return Fail(kExitBadArgs, "--lifetime must be at least 1s");
    if (directory_.empty()) return Fail(kExitBadArgs, "--output needs a directory");
    if (session.options().issuer) return Success();
    return session.output().RefuseFlags({"output", "lifetime"},
                                        "without a cluster file, whose CA signs the certificate");
  }

  // The tenant must get nothing that is another's, and no other user may get the tenant's keys through this command.
  Exit RefuseWhatIsTaken(Client& client, const Parts& parts) const {
    std::vector<std::string> shared = parts.other_rights;
    if (!parts.has_permission)
      shared.insert(shared.end(), parts.other_holders.begin(), parts.other_holders.end());
    if (!shared.empty()) {
      return Fail(
          kExitError,
          base::StrCat("nothing was changed, because the name is in use with other rights: ",
                       absl::StrJoin(shared, "; "), ". Choose another name, or revoke these rights first"));
    }
    if (adopt_) return Success();
    // The role's permission shows whose keys these are, but not whose user.
    std::vector<std::string> existing;
    if (parts.has_user && !parts.user_has_role) {
      existing.push_back(base::StrCat(
          "a user ", name_,
          " exists, for example of a removed tenant, and its certificates would reach the keys"));
    }
    if (!parts.has_permission) {
      existing.insert(existing.end(), parts.inner_writers.begin(), parts.inner_writers.end());
      int64_t keys = 0;
      if (const Status counted = CountKeys(client, name_, &keys); !counted.ok()) return FailedCall(counted);
      if (keys > 0)
        existing.push_back(
            base::StrCat("the prefix ", PrefixOf(name_), " has ", keys, keys == 1 ? " key" : " keys"));
    }
    if (existing.empty()) return Success();
    return Fail(kExitError, base::StrCat("nothing was changed, because the name is in use: ",
                                         absl::StrJoin(existing, "; "),
                                         ". Choose another name, or add --adopt if that is this tenant's"));
  }

  // Those of the voters: kvctl's own endpoints may be a single member, or an address that only this machine reaches.
  Status ReadEndpoints(Client& client) {
    etcdserverpb::MemberListResponse list;
    Status status = client.Call(etcdserverpb::MemberListRequest(), &list, Retry::kRead);
    for (const etcdserverpb::Member& member : list.members()) {
      if (member.islearner()) continue;
      for (const std::string& url : member.clienturls()) {
        if (url.starts_with("http")) endpoints_.push_back(url);
      }
    }
    // An API server uses TLS for all of its endpoints, or for none.
    const auto has_tls = [](const std::string& url) { return url.starts_with("https://"); };
    has_tls_ = std::ranges::any_of(endpoints_, has_tls);
    if (has_tls_) std::erase_if(endpoints_, [&](const std::string& url) { return !has_tls(url); });
    std::ranges::sort(endpoints_);
    return status;
  }

  // The user gets its role last, so it never writes without a limit.
  Exit MakeParts(Client& client, const Parts& parts) {
    if (const Status made = MakeRole(client, parts); !made.ok()) return FailedCall(made);
    limit_.prefix = PrefixOf(name_);
    if (Exit stored = StoreLimit(client, limit_flags_, &limit_); !stored.ok()) return stored;
    const Status made = MakeUser(client, parts);
    return made.ok() ? Success() : FailedCall(made);
  }

  Status MakeRole(Client& client, const Parts& parts) const {
    if (parts.has_permission) return Status();
    etcdserverpb::AuthRoleAddRequest add;
    add.set_name(name_);
    Status added = ChangeOnce<etcdserverpb::AuthRoleAddResponse>(client, add, Error::kRoleAlreadyExists);
    if (!added.ok()) return added;
    etcdserverpb::AuthRoleGrantPermissionRequest grant;
    grant.set_name(name_);
    *grant.mutable_perm() = PermissionOf(name_);
    etcdserverpb::AuthRoleGrantPermissionResponse granted;
    return client.Call(grant, &granted, Retry::kWrite);
  }

  Status MakeUser(Client& client, const Parts& parts) const {
    if (parts.user_has_role) return Status();
    if (Status added = AddUser(client, name_); !added.ok()) return added;
    etcdserverpb::AuthUserGrantRoleRequest grant;
    grant.set_user(name_);
    grant.set_role(name_);
    etcdserverpb::AuthUserGrantRoleResponse granted;
    return client.Call(grant, &granted, Retry::kWrite);
  }

  Exit FindFiles(const GlobalOptions& options) {
    if (!options.issuer) {
      std::error_code unknown;
      if (has_tls_ && std::filesystem::is_regular_file(options.cacert, unknown))
        files_.ca = std::filesystem::absolute(options.cacert, unknown).lexically_normal();
      return Success();
    }
    const absl::StatusOr<ClientFiles> files = IssueClientFiles(*options.issuer, name_, lifetime_, directory_);
    if (!files.ok()) return Fail(kExitError, std::string(files.status().message()));
    files_ = *files;
    return Success();
  }

  void PrintFlags(Session& session, bool auth_enabled) const {
    const std::string flags = base::StrCat(ApiServerFlags(endpoints_, files_), "--etcd-prefix=/", name_,
                                           "\n--etcd-compaction-interval=0\n");
    session.out() << flags << std::flush;
    session.output().SetOne(Node::Text("name", name_));
    session.output().Set(LimitFields(limit_));
    session.output().Set(ClientFields(endpoints_, files_));
    session.output().Set({TextsNode("flags", absl::StrSplit(flags, '\n', absl::SkipEmpty())),
                          BoolNode("authEnabled", auth_enabled)});
  }

  // The tenant is complete, so an error only shortens the text.
  void PrintSummary(Session& session, const Parts& before) const {
    session.err() << "The tenant " << name_
                  << (before.has_permission && before.user_has_role ? " exists, with" : " is added, with");
    for (const LimitPart& part : LimitParts()) {
      if (limit_.*part.value > 0)
        session.err() << " --" << part.flag << "="
                      << absl::StrReplaceAll(part.Shown(limit_), {{" B", ""}, {" ", ""}});
    }
    session.err() << ".\n";
    StoredLimits stored;
    if (!ReadStoredLimits(session.client(), &stored).ok()) return;
    etcdserverpb::StatusResponse status;
    const bool knows_size = session.client().Call(etcdserverpb::StatusRequest(), &status, Retry::kRead).ok();
    session.err() << DescribeCost(limit_, stored.limits, knows_size ? status.dbsizequota() : 0);
  }

  void PrintAdvice(Session& session, bool auth_enabled, const Parts& parts) const {
    std::ostream& err = session.err();
    if (!session.options().issuer) {
      if (has_tls_) {
        err << "Sign a client certificate with the common name " << name_
            << " by a CA of the members' --trusted-ca-file, and add it as --etcd-certfile and "
               "--etcd-keyfile.\n";
      } else {
        err << "Warning: the members have no TLS, and an API server can log in only with a certificate.\n";
      }
      err << "No tenant may compact, so the members need --auto-compaction-retention.\n";
    }
    if (!auth_enabled) {
      err << "Warning: authentication is off, so every client can read and write the keys of all tenants. "
             "See "
             "\"Set up the cluster\" in docs/tenants.md.\n";
    }
    for (const auto* others : {&parts.other_holders, &parts.inner_writers, &parts.other_access}) {
      for (const std::string& other : *others)
        err << "Warning: others reach this tenant's keys: " << other << ".\n";
    }
    WarnIfNotInForce(session, /*for_users=*/false);
  }

  LimitFlags limit_flags_;
  std::string directory_ = ".";
  absl::Duration lifetime_ = absl::FromChrono(net::Issuer().lifetime);
  bool adopt_ = false;

  std::string name_;
  WriteLimit limit_;
  std::vector<std::string> endpoints_;
  bool has_tls_ = false;
  ClientFiles files_;
};

}  // namespace
}  // namespace tenant

std::vector<CommandEntry> TenantAddCommands() {
  return {{"tenant add", "NAME",
           "give a control plane its own prefix, user and limits, and print the flags for kube-apiserver",
           [] { return std::make_unique<tenant::TenantAddCommand>(); }}};
}

}  // namespace kvd::ctl
