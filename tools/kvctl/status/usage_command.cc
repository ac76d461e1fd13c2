// usage: which keys take the most disk space.
#include <algorithm>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "command.h"
#include "kubernetes/keys.h"
#include "kvdpb/usage.pb.h"
#include "status/space_report.h"

namespace kvd::ctl {
namespace {

constexpr uint32_t kMostSpaceParts = 1000;  // in one response

Exit AskSpace(Client& client, const std::string& prefix, uint32_t most, kvdpb::SpaceResponse* space) {
  kvdpb::SpaceRequest request;
  request.set_prefix(prefix);
  request.set_most(most);
  const Status status = client.Call(request, space, Retry::kRead);
  if (status.code() == Code::kUnimplemented) {
    return Fail(kExitError, "this member does not measure it: it is etcd");
  }
  return status.ok() ? Success() : FailedCall(status);
}

// Sums the keys of Kubernetes by namespace and by resource.
class KubernetesSurvey {
 public:
  KubernetesSurvey(Client& client, std::string root) : client_(client), root_(std::move(root)) {}

  Exit Run(size_t most, KubernetesSpace* result) {
    Exit exit = Visit(root_);
    *result = {Largest(namespaces_, most), Largest(resources_, most)};
    return exit;
  }

 private:
  using Sums = std::map<std::string, kvdpb::KeySpace>;

  Exit Visit(const std::string& prefix) {
    kvdpb::SpaceResponse space;
    if (Exit exit = AskSpace(client_, prefix, kMostSpaceParts, &space); !exit.ok()) return exit;
    const auto has_parts = [](const kvdpb::PartSpace& part) { return part.name().ends_with('/'); };
    std::vector<std::string> below;
    if (static_cast<uint32_t>(space.parts_size()) == kMostSpaceParts &&
        std::any_of(space.parts().begin(), space.parts().end(), has_parts)) {
      // The response may lack parts. Each next character that a name can have gets a request of its own.
      for (const char next : std::string_view("-.0123456789abcdefghijklmnopqrstuvwxyz")) {
        below.push_back(prefix + next);
      }
      if (!prefix.ends_with('/')) {
        if (Exit exit = AskSpace(client_, prefix + '/', 1, &space); !exit.ok()) return exit;
        if (Count(prefix + '/', space.total())) below.push_back(prefix + '/');
      }
    } else {
      for (const kvdpb::PartSpace& part : space.parts()) {
        if (has_parts(part) && Count(part.name(), part.space())) below.push_back(part.name());
      }
    }
    for (const std::string& next : below) {
      if (Exit exit = Visit(next); !exit.ok()) return exit;
    }
    return Success();
  }

  // True if the prefix may have namespaces below it.
  bool Count(const std::string& prefix, const kvdpb::KeySpace& space) {
    if (space.keys() + space.old_versions() == 0) return false;
    const std::optional<k8s::KeyParts> parts = k8s::SplitKey(root_, prefix);
    if (!parts) return true;
    const bool is_resource = prefix.size() == root_.size() + parts->resource.size() + 1;
    AddSpace(space, 1,
             is_resource ? &resources_[std::string(parts->resource)]
                         : &namespaces_[std::string(parts->name_space)]);
    return is_resource;
  }

  static std::vector<kvdpb::PartSpace> Largest(const Sums& sums, size_t most) {
    std::vector<kvdpb::PartSpace> parts;
    for (const auto& [name, space] : sums) {
      parts.emplace_back().set_name(name);
      *parts.back().mutable_space() = space;
    }
    std::stable_sort(parts.begin(), parts.end(), [](const kvdpb::PartSpace& a, const kvdpb::PartSpace& b) {
      return a.space().bytes() + a.space().old_bytes() > b.space().bytes() + b.space().old_bytes();
    });
    parts.resize(std::min(most, parts.size()));
    return parts;
  }

  Client& client_;
  const std::string root_;
  Sums namespaces_, resources_;
};

class UsageCommand final : public Command {
 public:
  void DefineFlags(FlagSet& flags) override {
    flags.Uint64("most", &most_, "number of prefixes to show, the largest first; at most 1000");
    flags.String("etcd-prefix", &etcd_prefix_, k8s::kEtcdPrefixHelp);
  }

  Exit Run(Session& session, const std::vector<std::string>& args) override {
    if (args.size() > 1) return Fail(kExitBadArgs, "usage takes at most one prefix");
    std::string prefix = args.empty() ? "" : args[0];
    const auto most = static_cast<uint32_t>(std::clamp<uint64_t>(most_, 1, kMostSpaceParts));
    kvdpb::SpaceResponse space;
    for (;;) {
      if (Exit exit = AskSpace(session.client(), prefix, most, &space); !exit.ok()) return exit;
      // A single part says no more than the line above it.
      const std::string only = OnlyPartOf(space);
      if (only.size() <= prefix.size()) break;
      prefix = only;
    }
    KubernetesSpace kubernetes;
    const std::string root = k8s::ChooseRoot(session.client(), etcd_prefix_);
    if (root.starts_with(args.empty() ? "" : args[0])) {
      if (Exit exit = KubernetesSurvey(session.client(), root).Run(most, &kubernetes); !exit.ok())
        return exit;
    }
    session.output().Set(SpaceTree(prefix, space, kubernetes).children);
    session.out() << DescribeSpace(prefix, space, kubernetes);
    return Success();
  }

 private:
  uint64_t most_ = 20;
  std::string etcd_prefix_;
};

}  // namespace

std::vector<CommandEntry> UsageCommands() {
  return {{"usage", "[prefix]", "show which keys take the most disk space",
           [] { return std::make_unique<UsageCommand>(); }}};
}

}  // namespace kvd::ctl
