#include "command.h"
#include "completion.h"

namespace kvd::ctl {
namespace {

class CompletionCommand final : public Command {
 public:
  Exit Run(Session& session, const std::vector<std::string>& args) override {
    return PrintCompletionScript(kKvctl, args, session.out());
  }
  bool needs_client() const override { return false; }
};

}  // namespace

std::vector<CommandEntry> CompletionCommands() {
  return {{"completion", kShells, "print a script that completes commands in a shell",
           [] { return std::make_unique<CompletionCommand>(); }}};
}

}  // namespace kvd::ctl
