// version, completion.
#include "command.h"
#include "completion.h"
#include "server/membership/version.h"

namespace kvd::utl {
namespace {

class VersionCommand final : public Command {
 public:
  Exit Run(const GlobalOptions&, Streams streams, const std::vector<std::string>& args) override {
    if (Exit wrong = ctl::RefuseSurplusArguments("version", "", args.size()); !wrong.ok()) return wrong;
    const server::Version api = server::ServerVersion();
    streams.out << "etcdutl version: " << server::kEtcdVersion << "\nAPI version: " << api.major << "."
                << api.minor << "\nkvutl version: " << server::KvdVersion() << "\n";
    return Success();
  }
};

class CompletionCommand final : public Command {
 public:
  Exit Run(const GlobalOptions&, Streams streams, const std::vector<std::string>& args) override {
    return ctl::PrintCompletionScript(kKvutl, args, streams.out);
  }
};

}  // namespace

std::vector<CommandEntry> VersionCommands() {
  return {
      {"version", "", "show the version", [] { return std::make_unique<VersionCommand>(); }},
      {"completion", ctl::kShells, "print a script that completes commands in a shell",
       [] { return std::make_unique<CompletionCommand>(); }},
  };
}

}  // namespace kvd::utl
