#include "server/disk/repair_record.h"

#include <algorithm>
#include <array>
#include <utility>

#include "absl/strings/numbers.h"
#include "absl/strings/str_split.h"
#include "base/file_system.h"
#include "base/strings.h"
#include "server/membership/member_files.h"

namespace kvd::server {
namespace {

constexpr std::array<std::pair<std::string_view, uint64_t RepairRecord::*>, 4> kRepairNumbers = {{
    {"repairs", &RepairRecord::repairs},
    {"repaired-at", &RepairRecord::repaired_at},
    {"copied-from", &RepairRecord::copied_from},
    {"copied-at", &RepairRecord::copied_at},
}};

}  // namespace

RepairRecord ReadRepairRecord(base::FileSystem& fs, const DiskOptions& options) {
  RepairRecord record;
  const absl::StatusOr<std::string> text =
      base::ReadFile(fs, base::JoinPath(options.member_dir, file_name::kRepair));
  if (!text.ok()) return record;
  for (const absl::string_view line : absl::StrSplit(*text, '\n')) {
    const std::pair<std::string, std::string> words = absl::StrSplit(line, absl::MaxSplits(' ', 1));
    for (const auto& [name, field] : kRepairNumbers) {
      if (words.first == name && !absl::SimpleAtoi(words.second, &(record.*field))) record.*field = 0;
    }
  }
  return record;
}

absl::Status WriteRepairRecord(base::FileSystem& fs, const DiskOptions& options, const RepairRecord& record) {
  std::string text;
  for (const auto& [name, field] : kRepairNumbers) base::StrAppend(&text, name, " ", record.*field, "\n");
  return base::WriteFileAtomically(fs, base::JoinPath(options.member_dir, file_name::kRepair), text);
}

std::vector<Member> PeersOrStored(base::FileSystem& fs, const std::string& member_dir,
                                  const std::vector<Member>& stored) {
  const auto started = [](const std::vector<Member>& members) {
    return std::count_if(members.begin(), members.end(),
                         [](const Member& member) { return member.IsStarted(); });
  };
  const std::vector<Member> peers = ReadPeers(fs, member_dir);
  return peers.empty() || started(stored) > started(peers) ? stored : peers;
}

}  // namespace kvd::server
