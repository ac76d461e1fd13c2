// take-back: a member that has shut down in a split brain becomes the cluster again, with its own data.
#include <memory>
#include <string>
#include <vector>

#include "base/log.h"
#include "command.h"
#include "new_member.h"
#include "server/membership/member_files.h"
#include "server/recovery/failover/stopped_member.h"
#include "server/recovery/restore/file_owner.h"

namespace kvd::utl {
namespace {

class TakeBackCommand final : public Command {
 public:
  void DefineFlags(FlagSet& flags) override { member_.Define(flags, /*recovers=*/true); }

  Exit Run(const GlobalOptions&, Streams streams, const std::vector<std::string>& args) override {
    if (!args.empty())
      return Fail(ctl::kExitBadArgs, "take-back takes flags only; --data-dir names the member");
    if (Exit wrong = member_.Resolve(); !wrong.ok()) return wrong;
    const absl::StatusOr<server::RestoreRequest> request = member_.Request();
    if (!request.ok()) return FailedWith(request.status());
    const server::Config& member = request->member;
    // The lines of the replay, such as "added member", would read like changes.
    base::SetLogLevel(base::LogLevel::kError);
    const absl::StatusOr<int64_t> revision = server::FailOverStopped(
        member, {.takes_back = true, .given_up = request->given_up.value_or(std::vector<std::string>())},
        GoOnUnlessInterrupted);
    if (!revision.ok()) return FailedWith(revision.status());
    if (const auto owner = server::OtherOwnerOf(member.MemberDir())) {
      const absl::Status given =
          server::GiveTo(*owner, server::MemberPath(member.data_dir, server::file_name::kFailover));
      if (!given.ok()) return FailedWith(given);
    }
    streams.output->Set({Node::Text("dataDir", member.data_dir), Node::Number("sourceRevision", *revision)});
    streams.out << member.name
                << " becomes the only voter at its next start, with all its writes up to revision "
                << *revision << ". Start it. " << kHowOthersJoin;
    return Success();
  }

 private:
  NewMemberFlags member_;
};

}  // namespace

std::unique_ptr<Command> MakeTakeBackCommand() {
  return std::make_unique<TakeBackCommand>();
}

}  // namespace kvd::utl
