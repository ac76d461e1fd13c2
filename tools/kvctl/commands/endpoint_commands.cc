// endpoint health, status, hashkv; status.
#include <algorithm>
#include <memory>
#include <thread>

#include "absl/time/clock.h"
#include "base/strings.h"
#include "command.h"
#include "commands/endpoint_command.h"
#include "commands/endpoint_health.h"
#include "etcdserverpb/rpc.pb.h"
#include "status/status_command.h"

namespace kvd::ctl {
namespace {

// Checks that each endpoint is healthy (endpoint_health.h). All endpoints are asked at the same time.
class HealthCommand final : public EndpointCommand {
 public:
  bool shows_login_error() const override { return true; }

  Exit Run(Session& session, const std::vector<std::string>&) override {
    std::vector<std::string> endpoints;
    if (Exit exit = Endpoints(session, &endpoints); !exit.ok()) return exit;
    std::vector<EndpointHealth> list = Probe(session.client(), session.options().command_timeout, endpoints);
    bool all_healthy = true;
    for (const EndpointHealth& health : list) {
      all_healthy = all_healthy && health.healthy;
      if (!health.healthy && session.options().write_out == "simple") {
        session.err() << health.endpoint << " is unhealthy: failed to commit proposal: " << health.error
                      << "\n";
      }
    }
    if (Exit exit = session.printer().Health(list); !exit.ok()) return exit;
    return all_healthy ? Success() : Fail(kExitError, "unhealthy cluster");
  }

 private:
  static std::vector<EndpointHealth> AllUnhealthy(const std::vector<std::string>& endpoints,
                                                  const std::string& error) {
    std::vector<EndpointHealth> list;
    list.reserve(endpoints.size());
    for (const std::string& endpoint : endpoints) list.push_back({endpoint, false, {}, error});
    return list;
  }

  // The fastest first.
  static std::vector<EndpointHealth> Probe(Client& client, absl::Duration timeout,
                                           const std::vector<std::string>& endpoints) {
    if (const Status login = client.LogIn(); !login.ok()) return AllUnhealthy(endpoints, ErrorText(login));
    std::vector<EndpointHealth> list(endpoints.size());
    std::vector<std::thread> threads;
    for (size_t i = 0; i < endpoints.size(); ++i) {
      threads.emplace_back([&, i] { list[i] = CheckEndpointHealth(client, endpoints[i], timeout); });
    }
    for (std::thread& thread : threads) thread.join();
    std::stable_sort(list.begin(), list.end(),
                     [](const EndpointHealth& a, const EndpointHealth& b) { return a.took < b.took; });
    return list;
  }
};

class StatusCommand final : public EndpointCommand {
 public:
  Exit Run(Session& session, const std::vector<std::string>&) override {
    std::vector<std::string> endpoints;
    if (Exit exit = Endpoints(session, &endpoints); !exit.ok()) return exit;
    std::vector<EndpointStatus> list;
    Exit result = Success();
    for (const std::string& endpoint : endpoints) {
      EndpointStatus entry{endpoint, {}};
      const Status status =
          session.client().CallEndpoint(endpoint, etcdserverpb::StatusRequest(), &entry.response);
      if (status.ok()) {
        list.push_back(std::move(entry));
        continue;
      }
      result = Fail(kExitError, "");
      session.err() << "Failed to get the status of endpoint " << endpoint << " (" << ErrorText(status)
                    << ")\n";
    }
    if (Exit exit = session.printer().Status(list); !exit.ok()) return exit;
    return result;
  }
};

class HashKvCommand final : public EndpointCommand {
 public:
  void DefineFlags(FlagSet& flags) override {
    EndpointCommand::DefineFlags(flags);
    flags.Int64("rev", &revision_, "last revision to cover; 0: all");
  }

  Exit Run(Session& session, const std::vector<std::string>&) override {
    std::vector<std::string> endpoints;
    if (Exit exit = Endpoints(session, &endpoints); !exit.ok()) return exit;
    etcdserverpb::HashKVRequest request;
    request.set_revision(revision_);
    std::vector<EndpointHashKv> list;
    Exit result = Success();
    for (const std::string& endpoint : endpoints) {
      EndpointHashKv entry{endpoint, {}};
      const Status status = session.client().CallEndpoint(endpoint, request, &entry.response);
      if (status.ok()) {
        list.push_back(std::move(entry));
        continue;
      }
      result = FailedCall(status);
      session.err() << "Failed to get the hash of endpoint " << endpoint << " (" << ErrorText(status)
                    << ")\n";
    }
    if (Exit exit = session.printer().HashKv(list); !exit.ok()) return exit;
    return result;
  }

 private:
  int64_t revision_ = 0;
};

}  // namespace

void EndpointCommand::DefineFlags(FlagSet& flags) {
  flags.Bool("cluster", &cluster_, "use the client URLs of all members instead of --endpoints");
}

Exit EndpointCommand::Endpoints(Session& session, std::vector<std::string>* endpoints) const {
  if (!shows_login_error()) {
    if (Exit exit = session.LogIn(); !exit.ok()) return exit;
  }
  if (!cluster_) {
    *endpoints = session.client().endpoints();
    return Success();
  }
  etcdserverpb::MemberListResponse response;
  const Status status = session.client().Call(etcdserverpb::MemberListRequest(), &response, Retry::kRead);
  if (!status.ok()) {
    return Fail(kExitError,
                base::StrCat("failed to fetch endpoints from etcd cluster member list: ", ErrorText(status)));
  }
  for (const auto& member : response.members()) {
    endpoints->insert(endpoints->end(), member.clienturls().begin(), member.clienturls().end());
  }
  return Success();
}

std::vector<CommandEntry> EndpointCommands() {
  return {
      {"endpoint hashkv", "", "show the hash of each endpoint's keys",
       [] { return std::make_unique<HashKvCommand>(); }},
      {"endpoint health", "", "check each endpoint", [] { return std::make_unique<HealthCommand>(); }},
      {"endpoint status", "", "show the state of each endpoint",
       [] { return std::make_unique<StatusCommand>(); }},
      {"status", "", "say whether the cluster is healthy, what is wrong, and what to do next",
       MakeStatusCommand},
  };
}

}  // namespace kvd::ctl
