// The flags that `history` and `undo` share: which keys, and where their past comes from.
//
// Thread-compatible. Ownership: owns the source, and borrows the flag set and the session.
#pragma once

#include <memory>
#include <optional>
#include <string>

#include "absl/status/status.h"
#include "archive_flags.h"
#include "command.h"
#include "undo/source.h"

namespace kvd::ctl::undo {

Exit ExitOf(const absl::Status& status);

class SourceFlags {
 public:
  enum class Need {
    kCluster,
    kSourceOnly,  // an archive or a file is also read if no member responds
  };

  void Define(FlagSet& flags);
  bool has_namespace() const { return flags_->Changed("namespace"); }
  bool has_from() const { return flags_->Changed("from") || !archive_.url().empty(); }
  // Only an archive has times. So without --from, Open then asks a member for its archive.
  void set_needs_times(bool needs) { needs_times_ = needs; }

  // `keys`: the selection of the command's own flags; nothing with --namespace. `first`: the cluster's history is
  // not needed before this revision.
  Exit Open(Session& session, const std::optional<Selection>& keys, Need need, int64_t first = 1);
  // The rest requires that Open has succeeded.
  const SourceContext& context() const { return *context_; }
  Source& source() const { return *source_; }
  const std::string& etcd_prefix() const { return etcd_prefix_; }
  // The state of other keys than the chosen ones.
  absl::Status ReadOther(Selection keys, int64_t revision, Journal& journal);

 private:
  Exit Check() const;
  absl::StatusOr<Selection> NamespaceSelection(Client* client, Need need) const;
  absl::StatusOr<std::unique_ptr<Source>> OpenFrom();

  FlagSet* flags_ = nullptr;
  ArchiveFlags archive_;
  std::string namespace_, etcd_prefix_, timeline_, scratch_dir_;
  bool needs_times_ = false;
  bool other_cluster_ = false;
  bool skip_hash_check_ = false;
  std::unique_ptr<SourceContext> context_;
  std::unique_ptr<Source> source_;
};

}  // namespace kvd::ctl::undo
