#include "commands/offline_commands.h"

#include <sys/wait.h>

#include <algorithm>
#include <filesystem>
#include <iterator>

#include "command_line.h"
#include "flag_set.h"
#include "options.h"
#include "process.h"
#include "server/membership/member_files.h"

namespace kvd::ctl {
namespace {

int RunTool(const std::vector<std::string>& words, std::ostream& err) {
  const absl::StatusOr<int> status = RunChild(words, {});
  if (status.ok()) return WIFEXITED(*status) ? WEXITSTATUS(*status) : 1;
  err << "Error: cannot run " << words[0] << ": " << status.status().message() << "\n";
  return kNotStarted;
}

// A command line, in which flags may stand anywhere.
struct OfflineWords {
  std::vector<std::string> command;  // the first two words that are neither a flag nor its value
  std::vector<std::string> rest;     // without these, and without the flags for a connection
};

// A running member keeps the files that a copy needs (base/copy_watch.h).
int CopyDirectory(const OfflineWords& words, std::ostream& err) {
  std::string from, to;
  bool ignored = false;
  FlagSet flags;
  flags.String("data-dir", &from, "");
  flags.String("backup-dir", &to, "");
  flags.Bool("with-v3", &ignored, "");
  const absl::StatusOr<std::vector<std::string>> args = flags.Parse(words.rest);
  absl::Status usable = args.status();
  if (usable.ok()) {
    const Exit surplus = RefuseSurplusArguments("backup", "", words.command.size() - 1 + args->size());
    if (!surplus.ok()) usable = absl::InvalidArgumentError(surplus.message);
  }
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

OfflineWords SortOfflineWords(const std::vector<std::string>& args) {
  GlobalOptions unused;
  FlagSet global;
  unused.Define(global);
  FlagSet own;
  std::string value;
  for (const char* name : {"data-dir", "backup-dir", "wal-dir", "name", "initial-cluster",
                           "initial-cluster-token", "initial-advertise-peer-urls", "bump-revision"})
    own.String(name, &value, "");
  OfflineWords words;
  for (size_t i = 0; i < args.size(); ++i) {
    const std::string& word = args[i];
    if (word == "--") {
      std::copy(args.begin() + static_cast<ptrdiff_t>(i), args.end(), std::back_inserter(words.rest));
      break;
    }
    if (!word.starts_with("-")) {
      (words.command.size() < 2 ? words.command : words.rest).push_back(word);
      continue;
    }
    const std::string name = word.starts_with("--") ? word.substr(2, word.find('=') - 2) : "";
    // kvutl has these two as well.
    const bool is_needless = !global.HelpOf(name).empty() && name != "write-out" && name != "cluster-file";
    const bool has_value = (global.TakesNextWord(word) || own.TakesNextWord(word)) && i + 1 < args.size();
    if (!is_needless) {
      words.rest.push_back(word);
      if (has_value) words.rest.push_back(args[i + 1]);
    }
    if (has_value) ++i;
  }
  return words;
}

}  // namespace

std::optional<int> RunOfflineCommand(std::vector<std::string> args, std::ostream& err) {
  const OfflineWords words = SortOfflineWords(args);
  // kvctl's own `backup` has further words, and no directories.
  const auto names_directory = [](const std::string& word) {
    return word.starts_with("--data-dir") || word.starts_with("--backup-dir");
  };
  const bool copies = !words.command.empty() && words.command[0] == "backup" &&
                      std::ranges::any_of(words.rest, names_directory);
  if (!copies && words.command != std::vector<std::string>{"snapshot", "restore"}) return std::nullopt;
  if (copies) return CopyDirectory(words, err);
  std::error_code ignored;
  const std::filesystem::path own = std::filesystem::read_symlink("/proc/self/exe", ignored);
  args = {own.parent_path() / (own.filename() == "etcdctl" ? "etcdutl" : "kvutl"), "snapshot", "restore"};
  args.insert(args.end(), words.rest.begin(), words.rest.end());
  return RunTool(args, err);
}

}  // namespace kvd::ctl
