#include "commands/offline_commands.h"

#include <sys/wait.h>

#include <filesystem>

#include "flag_set.h"
#include "process.h"
#include "server/membership/member_files.h"

namespace kvd::ctl {
namespace {

int RunTool(const std::vector<std::string>& words, std::ostream& err) {
  const int status = RunChild(words, {});
  if (WEXITSTATUS(status) == 127) err << "Error: cannot run " << words[0] << "\n";
  return WIFEXITED(status) ? WEXITSTATUS(status) : 1;
}

// A running member keeps the files that a copy needs (base/copy_watch.h).
int CopyDirectory(absl::Span<const std::string> words, std::ostream& err) {
  std::string from, to;
  bool ignored = false;
  FlagSet flags;
  flags.String("data-dir", &from, "");
  flags.String("backup-dir", &to, "");
  flags.Bool("with-v3", &ignored, "");
  absl::Status usable = flags.Parse(words).status();
  if (usable.ok()) usable = flags.Require({"data-dir", "backup-dir"});
  base::FileSystem& fs = base::PosixFileSystem();
  if (usable.ok()) usable = fs.List(server::MemberPath(from, server::file_name::kLog)).status();
  if (usable.ok())
    usable = fs.Exists(server::MemberPath(to)).value_or(true)
                 ? absl::AlreadyExistsError(to + " has a backup already")
                 : fs.CreateDirs(to);
  if (usable.ok()) return RunTool({"cp", "-rH", "--", server::MemberPath(from), to}, err);
  err << "Error: " << usable.message() << "\n";
  return 1;
}

}  // namespace

std::optional<int> RunOfflineCommand(std::vector<std::string> args, std::ostream& err) {
  if (args.size() < 3) return std::nullopt;
  if (args[0] == "backup" && args[1].starts_with("--"))
    return CopyDirectory(absl::MakeConstSpan(args).subspan(1), err);
  if (args[0] != "snapshot" || args[1] != "restore") return std::nullopt;
  std::error_code ignored;
  const std::filesystem::path own = std::filesystem::read_symlink("/proc/self/exe", ignored);
  args.insert(args.begin(), own.parent_path() / (own.filename() == "etcdctl" ? "etcdutl" : "kvutl"));
  return RunTool(args, err);
}

}  // namespace kvd::ctl
