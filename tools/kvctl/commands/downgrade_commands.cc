// downgrade validate, enable, cancel.
#include "base/strings.h"
#include "command.h"
#include "etcdserverpb/rpc.pb.h"

namespace kvd::ctl {
namespace {

using etcdserverpb::DowngradeRequest;

class DowngradeCommand final : public Command {
 public:
  DowngradeCommand(DowngradeRequest::DowngradeAction action, std::string name)
      : action_(action), name_(std::move(name)) {}

  Exit Run(Session& session, const std::vector<std::string>& args) override {
    DowngradeRequest request;
    request.set_action(action_);
    if (action_ != DowngradeRequest::CANCEL) {
      if (args.empty()) return Fail(kExitBadArgs, "TARGET_VERSION not provided");
      if (args.size() > 1) return Fail(kExitBadArgs, "too many arguments");
      request.set_version(args[0]);
    }
    etcdserverpb::DowngradeResponse response;
    const Status status = session.client().Call(request, &response, Retry::kWrite);
    if (!status.ok()) return FailedCall(status);
    return session.printer().Changed(
        response, response.header(),
        base::StrCat("Downgrade ", name_, " success, cluster version ", response.version()));
  }

 private:
  const DowngradeRequest::DowngradeAction action_;
  const std::string name_;
};

}  // namespace

std::vector<CommandEntry> DowngradeCommands() {
  return {
      {"downgrade cancel", "", "let the version of the cluster rise again",
       [] { return std::make_unique<DowngradeCommand>(DowngradeRequest::CANCEL, "cancel"); }},
      {"downgrade enable", "VERSION", "prepare the cluster for members of an older version",
       [] { return std::make_unique<DowngradeCommand>(DowngradeRequest::ENABLE, "enable"); }},
      {"downgrade validate", "VERSION",
       "check whether the cluster can be prepared for members of this version",
       [] { return std::make_unique<DowngradeCommand>(DowngradeRequest::VALIDATE, "validate"); }},
  };
}

}  // namespace kvd::ctl
