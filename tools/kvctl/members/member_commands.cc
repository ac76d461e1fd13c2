// member add, list, promote, remove, update.
#include "absl/strings/ascii.h"
#include "absl/strings/str_split.h"
#include "base/strings.h"
#include "command.h"
#include "etcdserverpb/rpc.pb.h"
#include "go_format.h"
#include "members/learner.h"
#include "members/member_changes.h"
#include "members/member_names.h"
#include "members/member_role.h"
#include "members/obstacle.h"
#include "server/config/url.h"

namespace kvd::ctl {
namespace {

// Like etcd's clients, checks the URLs before the request.
template <typename Request>
Exit SetPeerUrls(const std::string& text, Request* request) {
  if (text.empty()) return Fail(kExitBadArgs, "member peer urls not provided");
  const std::vector<std::string> urls = absl::StrSplit(text, ',');
  if (const auto parsed = server::ParseUrls(urls); !parsed.ok()) {
    return Fail(kExitError, std::string(parsed.status().message()));
  }
  for (const std::string& url : urls) request->add_peerurls(url);
  return Success();
}

// The one argument of most of these commands.
Exit OneMemberId(Session& session, const std::vector<std::string>& args, uint64_t* id) {
  if (args.size() != 1) return Fail(kExitBadArgs, "member ID is not provided");
  return FindMemberId(session.client(), args[0], id);
}

bool HasScheme(const std::string& text) {
  return text.find("://") != std::string::npos;
}

class AddCommand final : public Command {
 public:
  void DefineFlags(FlagSet& flags) override {
    flags.String("peer-urls", &peer_urls_, "peer URLs of the new member, separated by commas");
    flags.Bool("learner", &learner_, "add it as a learner, which does not vote");
    flags.Bool("read-replica", &read_replica_,
               "add it as a read replica, which serves clients and never votes");
  }

  Exit Run(Session& session, const std::vector<std::string>& args) override {
    if (args.empty()) return Fail(kExitBadArgs, "member name not provided");
    if (args.size() == 2 && peer_urls_.empty() && !HasScheme(args[0]) && HasScheme(args[1])) {
      peer_urls_ = args[1];
    } else if (args.size() > 1) {
      std::string text = "too many arguments";
      for (const std::string& arg : args) {
        if (absl::AsciiStrToLower(arg).starts_with("http")) {
          base::StrAppend(&text, ", did you mean --peer-urls=", arg);
        }
      }
      return Fail(kExitBadArgs, text);
    }
    etcdserverpb::MemberAddRequest request;
    if (Exit exit = SetPeerUrls(peer_urls_, &request); !exit.ok()) return exit;
    request.set_islearner(learner_);
    if (read_replica_) {
      if (Exit exit = MemberChanges(session.client()).CheckKnowsReadReplicas(); !exit.ok()) return exit;
      AskForReadReplica(&request);
    }
    etcdserverpb::MemberAddResponse response;
    const Status status = session.client().Call(request, &response, Retry::kWrite);
    if (!status.ok())
      return RefusedEtcdChange(session, status, {request.peerurls().begin(), request.peerurls().end()});
    if (Exit exit = session.printer().MemberAdd(response); !exit.ok()) return exit;
    if (session.options().write_out == "simple") ShowSettings(session, args[0], response);
    return Success();
  }

 private:
  // The settings for the start of the new member.
  void ShowSettings(Session& session, const std::string& name,
                    const etcdserverpb::MemberAddResponse& response) const {
    const std::string cluster =
        MemberChanges::InitialCluster(response.members(), response.member().id(), name);
    session.out() << "\nETCD_NAME=" << Quote(name) << "\nETCD_INITIAL_CLUSTER=" << Quote(cluster)
                  << "\nETCD_INITIAL_ADVERTISE_PEER_URLS=" << Quote(peer_urls_)
                  << "\nETCD_INITIAL_CLUSTER_STATE=\"existing\"\n";
    if (read_replica_) session.out() << "ETCD_READ_REPLICA=\"true\"\n";
  }

  std::string peer_urls_;
  bool learner_ = false;
  bool read_replica_ = false;
};

class RemoveCommand final : public Command {
 public:
  Exit Run(Session& session, const std::vector<std::string>& args) override {
    uint64_t id = 0;
    if (Exit exit = OneMemberId(session, args, &id); !exit.ok()) return exit;
    etcdserverpb::MemberRemoveRequest request;
    request.set_id(id);
    etcdserverpb::MemberRemoveResponse response;
    const Status status = session.client().Call(request, &response, Retry::kWrite);
    return status.ok() ? session.printer().MemberRemove(id, response) : RefusedEtcdChange(session, status);
  }
};

class UpdateCommand final : public Command {
 public:
  void DefineFlags(FlagSet& flags) override {
    flags.String("peer-urls", &peer_urls_, "the member's new peer URLs, separated by commas");
  }

  Exit Run(Session& session, const std::vector<std::string>& args) override {
    if (args.size() != 1) return Fail(kExitBadArgs, "member ID is not provided");
    etcdserverpb::MemberUpdateRequest request;
    if (Exit exit = SetPeerUrls(peer_urls_, &request); !exit.ok()) return exit;
    uint64_t id = 0;
    if (Exit exit = FindMemberId(session.client(), args[0], &id); !exit.ok()) return exit;
    request.set_id(id);
    etcdserverpb::MemberUpdateResponse response;
    const Status status = session.client().Call(request, &response, Retry::kWrite);
    if (status.ok()) return session.printer().MemberUpdate(id, response);
    return RefusedEtcdChange(session, status, {request.peerurls().begin(), request.peerurls().end()});
  }

 private:
  std::string peer_urls_;
};

class PromoteCommand final : public Command {
 public:
  Exit Run(Session& session, const std::vector<std::string>& args) override {
    uint64_t id = 0;
    if (Exit exit = OneMemberId(session, args, &id); !exit.ok()) return exit;
    etcdserverpb::MemberPromoteRequest request;
    request.set_id(id);
    etcdserverpb::MemberPromoteResponse response;
    const Status status = session.client().Call(request, &response, Retry::kWrite);
    if (status.ok()) return session.printer().MemberPromote(id, response);
    return Fail(kExitError, PromotionError(session.client(), id, status));
  }
};

class MemberListCommand final : public Command {
 public:
  void DefineFlags(FlagSet& flags) override {
    flags.String("consistency", &consistency_, "linearizable (l) or serializable (s)");
    flags_ = &flags;
  }

  Exit Run(Session& session, const std::vector<std::string>&) override {
    if (consistency_ != "l" && consistency_ != "s") {
      return Fail(kExitBadFeature, base::StrCat("unknown consistency flag ", Quote(consistency_)));
    }
    etcdserverpb::MemberListRequest request = MemberListRequestWithRoles(consistency_ == "l");
    etcdserverpb::MemberListResponse response;
    Status status = session.client().Call(request, &response, Retry::kRead);
    if (SaysNoLeader(status) && !flags_->Changed("consistency")) {
      session.err() << "Warning: the member has no quorum; its list of members may be out of date\n";
      request.set_linearizable(false);
      status = session.client().Call(request, &response, Retry::kRead);
    }
    // Without read replicas, also -w protobuf prints what etcdctl prints.
    if (!HasReadReplicas(response)) response.DiscardUnknownFields();
    return status.ok() ? session.printer().MemberList(response) : FailedCall(status);
  }

 private:
  std::string consistency_ = "l";
  const FlagSet* flags_ = nullptr;
};

}  // namespace

std::vector<CommandEntry> MemberCommands() {
  return {
      {"member add", "NAME [PEER_URLS]", "add a member", [] { return std::make_unique<AddCommand>(); }},
      {"member list", "", "show the members", [] { return std::make_unique<MemberListCommand>(); }},
      {"member promote", "MEMBER", "let a learner vote", [] { return std::make_unique<PromoteCommand>(); }},
      {"member remove", "MEMBER", "remove a member", [] { return std::make_unique<RemoveCommand>(); }},
      {"member update", "MEMBER", "change the peer URLs of a member",
       [] { return std::make_unique<UpdateCommand>(); }},
  };
}

}  // namespace kvd::ctl
