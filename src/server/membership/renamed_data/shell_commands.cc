#include "server/membership/renamed_data/shell_commands.h"

#include <algorithm>
#include <filesystem>
#include <system_error>
#include <vector>

#include "base/file_system.h"
#include "base/shell_word.h"
#include "base/strings.h"
#include "server/membership/member_files.h"
#include "server/membership/renamed_data/renames.h"

namespace kvd::server {
namespace {

std::string RenameCommand(const std::string& dir) {
  return base::StrCat("mv -T --backup=numbered ", PathWord(dir), " ",
                      PathWord(base::StrCat(dir, file_name::kBrokenSuffix)));
}

}  // namespace

std::string PathWord(const std::string& path) {
  std::error_code error;
  const std::string whole = std::filesystem::absolute(path, error);
  return base::ShellWord(error ? path : whole);
}

std::string MoveLogCommand(const std::string& data_dir, const std::string& wal_dir) {
  base::FileSystem& fs = base::PosixFileSystem();
  const std::string log = wal_dir.empty() ? MemberPath(data_dir, file_name::kLog) : wal_dir;
  const std::vector<std::string> names = fs.List(log).value_or(std::vector<std::string>());
  const bool has_mark = std::ranges::count(names, "synced") > 0;
  const auto segment =
      std::ranges::find_if(names, [](const std::string& name) { return name.ends_with(".wal"); });
  if (segment == names.end() && !has_mark) return "";
  if (wal_dir.empty()) return RenameCommand(log);
  const std::string aside =
      std::filesystem::path(FreeName(fs, RenamedLogIn(wal_dir, RenameReason::kBroken))).filename();
  // A member refuses to start if it cannot write to a directory within --wal-dir.
  return base::StrCat("(cd ", PathWord(wal_dir), " && mkdir ", aside,
                      " && chown --reference=", has_mark ? "synced" : base::ShellWord(*segment), " ", aside,
                      " && mv ", segment == names.end() ? "" : "*.wal ", has_mark ? "synced " : "", aside,
                      ")");
}

std::string MoveDataCommand(const std::string& data_dir, const std::string& wal_dir) {
  std::string command = wal_dir.empty() ? "" : MoveLogCommand(data_dir, wal_dir);
  if (command.empty() || base::PosixFileSystem().Exists(MemberPath(data_dir)).value_or(true))
    base::StrAppend(&command, command.empty() ? "" : " && ", RenameCommand(MemberPath(data_dir)));
  return command;
}

}  // namespace kvd::server
