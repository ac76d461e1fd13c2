#include "server/member/compaction/automatic_compaction.h"

#include <functional>
#include <string>
#include <utility>

#include "server/gate/gate.h"

namespace kvd::server {
namespace {

// A watcher that moves to another member reads the latest revisions there.
constexpr base::Nanos kNoSpaceKeepTime = std::chrono::minutes(10);

std::shared_ptr<AutoCompactor> StartCompactor(Gate& gate, base::Executor& executor,
                                              AutoCompactor::Options options, bool is_for_space,
                                              std::function<bool()> may_compact) {
  AutoCompactor::Hooks hooks;
  hooks.may_compact = std::move(may_compact);
  hooks.revision = [&gate] { return gate.keys().current_revision(); };
  hooks.limit = [&gate, is_for_space](int64_t planned) {
    return gate.LimitCompaction(planned, is_for_space);
  };
  hooks.compact = [&gate](int64_t revision, absl::AnyInvocable<void(Error)> done) {
    std::string request;
    AppendInt64Field(request, 1, revision);
    gate.Propose(gate.OwnIdentity(), RequestField::kCompaction, request,
                 [done = std::move(done)](ApplyOutcome&& outcome) mutable { done(outcome.error); });
  };
  auto compactor = std::make_shared<AutoCompactor>(std::move(options), executor, std::move(hooks));
  compactor->Start();
  return compactor;
}

}  // namespace

std::vector<std::shared_ptr<AutoCompactor>> StartAutomaticCompaction(
    Gate& gate, base::Executor& executor, const AutomaticCompactionOptions& options) {
  std::vector<std::shared_ptr<AutoCompactor>> started;
  if (options.keep_time > base::Nanos(0) || options.keep_revisions > 0) {
    started.push_back(StartCompactor(
        gate, executor, {.keep_time = options.keep_time, .keep_revisions = options.keep_revisions},
        /*is_for_space=*/false, [&gate] { return gate.maintenance().Health().is_leader; }));
  }
  if (options.when_no_space) {
    started.push_back(StartCompactor(
        gate, executor, {.keep_time = kNoSpaceKeepTime, .spacing = base::Nanos(0), .reason = "no space"},
        /*is_for_space=*/true, [&gate] {
          const MemberHealth health = gate.maintenance().Health();
          return health.is_leader && health.no_space;
        }));
  }
  return started;
}

}  // namespace kvd::server
