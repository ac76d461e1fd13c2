#include "server/member/compaction/automatic_compaction.h"

#include <utility>

#include "base/log.h"
#include "server/gate/gate.h"

namespace kvd::server {
namespace {

void SaveRevisionTimes(base::FileSystem& fs, const std::string& path, const std::string& bytes) {
  const absl::StatusOr<std::unique_ptr<base::File>> file = fs.Open(path, base::FileSystem::Mode::kCreate);
  if (const absl::Status saved = file.ok() ? (*file)->WriteAt(0, bytes) : file.status(); !saved.ok())
    KVD_LOG(kInfo, "cannot save the times of revisions; a restart may delay the compaction",
            {"error", saved});
}

}  // namespace

std::shared_ptr<AutoCompactor> StartAutomaticCompaction(Gate& gate,
                                                        std::function<AutoCompactor::Facts()> facts,
                                                        base::Executor& executor,
                                                        const CompactorFiles& files) {
  const std::string path = base::JoinPath(files.member_dir, RevisionTimes::kFileName);
  AutoCompactor::Hooks hooks;
  hooks.facts = [&gate, of_node = std::move(facts)] {
    AutoCompactor::Facts all = of_node();
    all.remembered = gate.RememberRetention();
    all.is_short_of_space = gate.IsShortOfSpace();
    return all;
  };
  hooks.save = [&writer = files.writer, &fs = files.fs, path](std::string file) {
    writer.Post([&fs, path, bytes = std::move(file)] { SaveRevisionTimes(fs, path, bytes); });
  };
  hooks.limit = [&gate](int64_t planned) { return gate.LimitCompaction(planned, /*is_offer=*/false); };
  hooks.compact = [&gate](int64_t revision, absl::AnyInvocable<void(Error)> done) {
    std::string request;
    AppendInt64Field(request, 1, revision);
    gate.Propose(gate.OwnIdentity(), RequestField::kCompaction, request,
                 [done = std::move(done)](ApplyOutcome&& outcome) mutable { done(outcome.error); });
  };
  auto compactor = std::make_shared<AutoCompactor>(executor, std::move(hooks),
                                                   base::ReadFile(files.fs, path).value_or(""));
  gate.RecallRetention(compactor->saved_retention());
  compactor->Start();
  return compactor;
}

}  // namespace kvd::server
