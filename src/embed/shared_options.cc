#include "embed/shared_options.h"

#include <fcntl.h>
#include <sys/stat.h>

#include <algorithm>
#include <cerrno>
#include <chrono>
#include <filesystem>
#include <vector>

#include "absl/strings/str_join.h"
#include "base/crc32c.h"
#include "base/strings.h"
#include "client/connection.h"
#include "server/restore/file_owner.h"

namespace kvd::embed {
namespace {

// Each as "name=value" or "name", however it was written.
std::vector<std::string> JoinedFlags(const std::vector<std::string>& words) {
  std::vector<std::string> flags;
  for (const std::string& word : words) {
    if (word.starts_with('-') || flags.empty()) {
      flags.push_back(word.substr(std::min(word.find_first_not_of('-'), word.size())));
    } else {
      base::StrAppend(&flags.back(), "=", word);
    }
  }
  return flags;
}

// These concern only the process that has them, or are compared by their effect.
bool IsOwnAffair(const std::string& flag) {
  return flag.starts_with("log") || flag == "data-dir" || flag == "unsafe-no-fsync" ||
         flag == "force-new-cluster";
}

std::string TextOfTls(const server::TlsConfig& tls) {
  return tls.cert_file.empty() ? "" : base::StrCat(tls.cert_file, ",", tls.trusted_ca_file);
}

}  // namespace

SharedOptions::SharedOptions(const Member::Options& options, const server::Config& config) {
  const auto number = [](int64_t value) { return value == 0 ? "" : std::to_string(value); };
  Add("sync", config.unsafe_no_fsync ? "" : "true");
  Add("client_url", absl::StrJoin(server::ToStrings(config.listen_client_urls), ","));
  Add("peer_url", absl::StrJoin(server::ToStrings(config.listen_peer_urls), ","));
  Add("client_tls", TextOfTls(config.client_tls));
  Add("peer_tls", TextOfTls(config.peer_tls));
  Add("cluster_token", options.cluster_token);
  Add("history (revisions)", number(options.history.revisions));
  Add("history (time)", number(options.history.time.count()));
  Add("quota_bytes", number(options.quota_bytes));
  Add("election_timeout", number(options.election_timeout.count()));
  for (const std::string& flag : JoinedFlags(options.flags)) {
    const std::string name = flag.substr(0, flag.find('='));
    if (!IsOwnAffair(name)) Add("--" + name, flag == name ? "true" : flag.substr(name.size() + 1));
  }
}

void SharedOptions::Add(const std::string& name, const std::string& value) {
  if (!value.empty()) names_[base::Crc32c(0, base::StrCat(name, "=", value))] = name;
}

Status SharedOptions::Ask(const std::string& path, const Limit& limit) {
  file_ = std::make_unique<Descriptor>(
      open(path.c_str(), O_RDWR | O_CREAT | O_NOFOLLOW | O_CLOEXEC, S_IRUSR | S_IWUSR));
  if (file_->fd < 0) return FromAbsl(absl::ErrnoToStatus(errno, path));
  if (const auto owner = server::OtherOwnerOf(std::filesystem::path(path).parent_path())) {
    if (const absl::Status given = server::GiveTo(*owner, path); !given.ok()) return FromAbsl(given);
  }
  // A process may be finding out that it cannot serve, or may just have been killed.
  const Time patience = After(std::chrono::seconds(1));
  for (const auto& [byte, name] : names_) {
    while (!Lock(F_RDLCK, byte, 1)) {
      if (errno != EAGAIN && errno != EACCES) return FromAbsl(absl::ErrnoToStatus(errno, path));
      if (Now() >= patience || Now() >= limit.deadline) {
        return {
            Code::kFailedPrecondition,
            base::StrCat("the process that serves the shared store does not have this value of the option ",
                         name, "; give all processes the same options")};
      }
      if (Status over = limit.Pause(std::chrono::milliseconds(10)); limit.stop.stop_requested()) return over;
    }
  }
  return {};
}

bool SharedOptions::BeginServing() {
  if (LockOthers(F_WRLCK)) return true;
  EndServing();
  return false;
}

void SharedOptions::EndServing() {
  LockOthers(F_UNLCK);
}

bool SharedOptions::LockOthers(int type) const {
  int64_t first = 0;
  for (const auto& [byte, name] : names_) {
    if (byte > first && !Lock(type, first, byte - first)) return false;
    first = byte + 1;
  }
  return Lock(type, first, 0);
}

bool SharedOptions::Lock(int type, int64_t first, int64_t length) const {
  struct flock range {};
  range.l_type = static_cast<decltype(range.l_type)>(type);
  range.l_whence = SEEK_SET;
  range.l_start = first;
  range.l_len = length;
  return fcntl(file_->fd, F_OFD_SETLK, &range) == 0;
}

}  // namespace kvd::embed
