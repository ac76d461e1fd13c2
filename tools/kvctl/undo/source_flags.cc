#include "undo/source_flags.h"

#include <filesystem>
#include <system_error>
#include <utility>
#include <vector>

#include "absl/strings/str_join.h"
#include "absl/time/clock.h"
#include "base/strings.h"
#include "commands/member_archive.h"
#include "kubernetes/roots.h"
#include "text.h"
#include "undo/live_objects.h"

namespace kvd::ctl::undo {

Exit ExitOf(const absl::Status& status) {
  if (status.ok()) return Success();
  return Fail(absl::IsCancelled(status) ? kExitInterrupted : kExitError, std::string(status.message()));
}

void SourceFlags::Define(FlagSet& flags) {
  flags_ = &flags;
  flags.String("namespace", &namespace_, "a Kubernetes namespace with all its objects");
  flags.String("etcd-prefix", &etcd_prefix_, k8s::kEtcdPrefixHelp);
  archive_.Define(flags);
  flags.String("timeline", &timeline_, "the timeline of the archive, as `kvctl backup list` names it");
  flags.Bool("other-cluster", &other_cluster_,
             "accept an archive or a backup file of another cluster, or from before a restore or failover");
  flags.Bool("skip-hash-check", &skip_hash_check_,
             "accept an archive or a backup file whose hashes differ or are missing");
  flags.String("scratch-dir", &scratch_dir_, "directory for temporary files; $TMPDIR or /tmp if not set");
}

Exit SourceFlags::Check() const {
  if (has_namespace() && (namespace_.empty() || namespace_.find('/') != std::string::npos)) {
    return Fail(kExitBadArgs, "--namespace needs the name of a namespace");
  }
  if (has_from() && archive_.url().empty())
    return Fail(kExitBadArgs, "--from needs an archive or a backup file");
  for (const char* flag : {"timeline", "other-cluster", "skip-hash-check", "backup-encryption-key-file"}) {
    if (flags_->Changed(flag) && !has_from())
      return Fail(kExitBadArgs, base::StrCat("--", flag, " needs --from"));
  }
  return Success();
}

absl::StatusOr<Selection> SourceFlags::NamespaceSelection(Client* client, Need need) const {
  if (!etcd_prefix_.empty())
    return Selection::Namespace(k8s::RootOf(etcd_prefix_), namespace_, /*is_named=*/true);
  const k8s::Roots roots = client != nullptr ? k8s::Roots::FindWithDeleted(*client) : k8s::Roots();
  if (roots.all().size() > 1) {
    return absl::InvalidArgumentError(
        base::StrCat("several Kubernetes clusters have their keys here; choose one with --etcd-prefix: ",
                     Printable(absl::StrJoin(roots.all(), ", "))));
  }
  if (!roots.status().ok() && (need == Need::kCluster || !has_from())) return StatusOfSearch(roots);
  if (!roots.gap().empty()) {
    return absl::InvalidArgumentError(
        base::StrCat("the search for Kubernetes clusters is incomplete, because ", roots.gap(),
                     "; name yours with --etcd-prefix",
                     roots.all().empty() ? "" : ", such as " + Printable(*roots.all().begin())));
  }
  const std::string root = roots.all().empty() ? std::string(k8s::kDefaultRoot) : *roots.all().begin();
  return Selection::Namespace(root, namespace_, /*is_named=*/false);
}

Exit SourceFlags::Open(Session& session, const std::optional<Selection>& keys, Need need, int64_t first) {
  if (needs_times_ && !has_from()) {
    if (Exit asked = AskMemberForArchive(session, archive_); !asked.ok()) return asked;
  }
  if (Exit wrong = Check(); !wrong.ok()) return wrong;
  const bool works_offline = need == Need::kSourceOnly && has_from();
  const auto warn_offline = [&](std::string_view cause) {
    session.err() << "Warning: " << cause << ", so changes after the end of " << archive_.url()
                  << " are not shown\n";
  };
  Client* client = &session.client();
  if (works_offline) {
    if (other_cluster_) {
      client = nullptr;
    } else if (!client->Reach(session.options().dial_timeout).ok()) {
      warn_offline("no member responds");
      client = nullptr;
    }
  }
  const absl::StatusOr<Selection> selection =
      keys ? absl::StatusOr<Selection>(*keys) : NamespaceSelection(client, need);
  if (!selection.ok()) return ExitOf(selection.status());
  std::optional<LiveCluster> cluster;
  if (client != nullptr) {
    absl::StatusOr<LiveCluster> asked = LiveCluster::Ask(*client, *selection);
    const bool is_silent = absl::IsDeadlineExceeded(asked.status()) || absl::IsUnavailable(asked.status());
    if (asked.ok()) {
      cluster = *std::move(asked);
    } else if (is_silent && works_offline) {
      warn_offline("the cluster does not respond");
    } else {
      return ExitOf(asked.status());
    }
  }
  if (scratch_dir_.empty()) scratch_dir_ = session.env()("TMPDIR").value_or("");
  if (scratch_dir_.empty()) scratch_dir_ = "/tmp";
  context_ = std::make_unique<SourceContext>(SourceContext{*selection, std::move(cluster), session.err(),
                                                           scratch_dir_, other_cluster_, skip_hash_check_});
  absl::StatusOr<std::unique_ptr<Source>> opened = has_from() ? OpenFrom() : OpenLiveSource(*context_, first);
  if (!opened.ok()) return ExitOf(opened.status());
  source_ = *std::move(opened);
  if (!source_->is_backup_file()) return Success();
  return session.output().RefuseFlags({"backup-encryption-key-file"}, "on a backup file");
}

absl::Status SourceFlags::ReadOther(Selection keys, int64_t revision, Journal& journal) {
  std::swap(keys, context_->selection);
  absl::Status read = source_->ReadState({revision, std::nullopt}, journal);
  std::swap(keys, context_->selection);
  return read;
}

absl::StatusOr<std::unique_ptr<Source>> SourceFlags::OpenFrom() {
  std::string_view path = archive_.url();
  const bool is_url = ConsumePrefix(&path, "file://") || path.find("://") != std::string_view::npos;
  std::error_code error;
  if (std::filesystem::is_regular_file(path, error) ||
      !(is_url || std::filesystem::is_directory(path, error))) {
    if (!timeline_.empty())
      return absl::InvalidArgumentError("--timeline needs an archive, not a backup file");
    return OpenFileSource(*context_, std::string(path));
  }
  if (!is_url) {
    const std::string url = "file://" + std::filesystem::absolute(path, error).string();
    if (absl::Status set = flags_->Set("from", url); !set.ok()) return set;
  }
  absl::StatusOr<std::unique_ptr<server::archive::Target>> target = archive_.Open();
  if (!target.ok()) return target.status();
  return OpenArchiveSource(*context_, *std::move(target), timeline_);
}

}  // namespace kvd::ctl::undo
