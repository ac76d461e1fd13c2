#include "embed/shared_options.h"

#include <fcntl.h>
#include <sys/stat.h>

#include <algorithm>
#include <cerrno>
#include <chrono>
#include <string_view>
#include <vector>

#include "absl/strings/str_join.h"
#include "base/crc32c.h"
#include "base/log.h"
#include "base/strings.h"
#include "client/connection.h"
#include "embed/byte_locks.h"
#include "server/recovery/restore/file_owner.h"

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

// A flag that the table lacks is binding, such as --config-file, which may hold anything.
bool IsTuningFlag(std::string_view flag) {
  static constexpr std::pair<std::string_view, std::string_view> kGroups[] = {
#define KVD_SETTING(name, group, ...) {name, #group},
#define KVD_DISCOVERY_SETTING KVD_SETTING
#define KVD_FLAG KVD_SETTING
#include "server/config/settings.inc"
#undef KVD_FLAG
#undef KVD_DISCOVERY_SETTING
#undef KVD_SETTING
  };
  constexpr std::string_view kOlderPrefix = "experimental-";
  if (flag.starts_with(kOlderPrefix)) flag.remove_prefix(kOlderPrefix.size());
  if (flag.ends_with("-urls") || flag == "wal-dir" || flag == "cluster-file" ||
      flag == "initial-cluster-token")
    return false;
  return std::ranges::any_of(kGroups, [flag](const auto& row) {
    return row.first == flag && row.second != "kSecurity" && row.second != "kAuth" && row.second != "kBackup";
  });
}

Status OpenLockFile(const std::string& directory, const char* name, std::unique_ptr<Descriptor>* file) {
  const std::string path = base::StrCat(directory, "/", name);
  *file = std::make_unique<Descriptor>(
      open(path.c_str(), O_RDWR | O_CREAT | O_NOFOLLOW | O_CLOEXEC, S_IRUSR | S_IWUSR));
  if ((*file)->fd < 0) return FromAbsl(absl::ErrnoToStatus(errno, path));
  const auto owner = server::OtherOwnerOf(directory);
  return owner ? FromAbsl(server::GiveTo(*owner, path)) : Status();
}

std::vector<ByteRange> AllBytesBut(const std::set<int64_t>& bytes) {
  std::vector<ByteRange> ranges;
  int64_t first = 0;
  for (const int64_t byte : bytes) {
    if (byte > first) ranges.push_back({first, byte - first});
    first = byte + 1;
  }
  ranges.push_back({first, 0});
  return ranges;
}

bool IsHistory(std::string_view name) {
  return std::ranges::count(SharedHistory::kOptions, name) > 0;
}

}  // namespace

SharedOptions::SharedOptions(const Member::Options& options, const server::Config& config) {
  const auto number = [](int64_t value) { return value == 0 ? "" : std::to_string(value); };
  Add(binding_, "sync", config.unsafe_no_fsync ? "" : "true");
  Add(binding_, "client_url", absl::StrJoin(server::ToStrings(config.listen_client_urls), ","));
  Add(binding_, "peer_url", absl::StrJoin(server::ToStrings(config.listen_peer_urls), ","));
  Add(binding_, "client_tls", TextOfTls(config.client_tls));
  Add(binding_, "peer_tls", TextOfTls(config.peer_tls));
  Add(binding_, "cluster_token", options.cluster_token);
  Add(tuning_, "history (revisions)", number(options.history.revisions));
  Add(tuning_, "history (time)", number(options.history.time.count()));
  Add(tuning_, "quota_bytes", number(options.quota_bytes));
  Add(tuning_, "election_timeout", number(options.election_timeout.count()));
  for (const std::string& flag : JoinedFlags(options.flags)) {
    const std::string name = flag.substr(0, flag.find('='));
    if (IsOwnAffair(name)) continue;
    Add(IsTuningFlag(name) ? tuning_ : binding_, "--" + name,
        flag == name ? "true" : flag.substr(name.size() + 1));
  }
}

void SharedOptions::Add(Names& names, const std::string& name, const std::string& value) {
  if (value.empty()) return;
  const int64_t byte = base::Crc32c(0, base::StrCat(name, "=", value));
  names[byte] = name;
  own_bytes_.insert(byte);
}

Status SharedOptions::Ask(const std::string& directory, const server::Config& config, const Limit& limit) {
  Status status = OpenLockFile(directory, "options", &options_file_);
  if (status.ok()) status = OpenLockFile(directory, "tuning", &tuning_file_);
  if (status.ok()) status = AskBinding(limit);
  if (status.ok()) status = AnnounceTuning();
  std::unique_ptr<Descriptor> presence_file;
  if (status.ok()) status = OpenLockFile(directory, "open", &presence_file);
  if (status.ok()) status = presence_.Enter(std::move(presence_file), limit);
  if (!status.ok()) return status;
  history_ = std::make_unique<SharedHistory>(*tuning_file_);
  return FromAbsl(history_->Announce(config));
}

Status SharedOptions::AskBinding(const Limit& limit) {
  // A process may be finding out that it cannot serve, or may just have been killed.
  const Time patience = After(std::chrono::seconds(1));
  for (const auto& [byte, name] : binding_) {
    while (!LockBytes(*options_file_, F_RDLCK, {byte})) {
      if (errno != EAGAIN && errno != EACCES)
        return FromAbsl(absl::ErrnoToStatus(errno, "cannot lock shared/options"));
      if (Now() >= patience || Now() >= limit.deadline) {
        return {
            Code::kFailedPrecondition,
            base::StrCat("the process that serves the shared store does not have this value of the option ",
                         name, "; close that process, and give all processes the same value")};
      }
      if (Status over = limit.Pause(std::chrono::milliseconds(10)); limit.stop.stop_requested()) return over;
    }
  }
  return {};
}

Status SharedOptions::AnnounceTuning() {
  for (const auto& [byte, name] : tuning_) {
    const int64_t of_name = base::Crc32c(0, name);
    tuning_bytes_.insert(of_name);
    if (!IsHistory(name) && !LockBytes(*tuning_file_, F_RDLCK, {of_name}))
      return FromAbsl(absl::ErrnoToStatus(errno, "cannot lock shared/tuning"));
    if (!WouldConflict(*options_file_, F_RDLCK, {byte})) continue;
    missed_tuning_ = true;
    if (IsHistory(name)) {
      KVD_LOG(kWarn,
              "the process that serves the shared store has another retention in its option `history`; the "
              "longest one applies",
              {"option", name});
      continue;
    }
    KVD_LOG(
        kWarn,
        "the process that serves the shared store has another value of an option, which applies until that "
        "process closes the store",
        {"option", name});
  }
  return {};
}

bool SharedOptions::OthersHaveMoreTuning() const {
  std::set<int64_t> known = tuning_bytes_;
  known.insert(SharedHistory::kFirstByte);
  std::vector<ByteRange> others = AllBytesBut(known);
  others.pop_back();  // the bytes of the history
  return std::ranges::any_of(
      others, [this](ByteRange bytes) { return WouldConflict(*tuning_file_, F_WRLCK, bytes); });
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
  return std::ranges::all_of(AllBytesBut(own_bytes_),
                             [&](ByteRange bytes) { return LockBytes(*options_file_, type, bytes); });
}

}  // namespace kvd::embed
