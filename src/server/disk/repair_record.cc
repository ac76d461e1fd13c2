#include "server/disk/repair_record.h"

#include <algorithm>
#include <array>
#include <chrono>
#include <utility>

#include "absl/strings/ascii.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_split.h"
#include "base/file_system.h"
#include "base/strings.h"

namespace kvd::server {
namespace {

constexpr std::string_view kRepairFile = "repair";
constexpr std::string_view kPeersFile = "peers";
constexpr int64_t kRecurrenceSeconds = 600;
// Leaves room to add to a number from the file, and to convert it to nanoseconds.
constexpr int64_t kLargestRepairNumber = 8'000'000'000;

constexpr std::array<std::pair<std::string_view, int64_t RepairRecord::*>, 5> kRepairNumbers = {{
    {"attempts", &RepairRecord::attempts},
    {"found-at", &RepairRecord::found_at},
    {"recurrences", &RepairRecord::recurrences},
    {"repairs", &RepairRecord::repairs},
    {"repaired-at", &RepairRecord::repaired_at},
}};

// The number becomes part of a path that is renamed.
std::string DatabaseNumberIn(const std::string& text) {
  constexpr size_t kMostDigits = 18;
  const bool digits = std::all_of(text.begin(), text.end(), [](char c) { return absl::ascii_isdigit(c); });
  return digits && text.size() <= kMostDigits ? text : std::string();
}

void ReadRepairLine(std::string_view key, const std::string& value, RepairRecord& record) {
  if (key == "database") record.database = DatabaseNumberIn(value);
  for (const RepairCause cause : {RepairCause::kDamaged, RepairCause::kUnusable, RepairCause::kDiffers}) {
    if (key == "cause" && value == RepairCauseName(cause)) record.cause = cause;
  }
  int64_t number = 0;
  if (!absl::SimpleAtoi(value, &number) || number < 0 || number > kLargestRepairNumber) return;
  for (const auto& [name, field] : kRepairNumbers) {
    if (key == name) record.*field = number;
  }
}

std::vector<Member> PeersIn(base::FileSystem& fs, const std::string& member_dir) {
  const absl::StatusOr<std::string> text = base::ReadFile(fs, base::JoinPath(member_dir, kPeersFile));
  return text.ok() ? MembersFromJson(*text).value_or(std::vector<Member>()) : std::vector<Member>();
}

}  // namespace

std::string_view RepairCauseName(RepairCause cause) {
  switch (cause) {
    case RepairCause::kDamaged:
      return "damaged";
    case RepairCause::kUnusable:
      return "unusable";
    case RepairCause::kDiffers:
      return "differs";
    case RepairCause::kNone:
      break;
  }
  return "none";
}

RepairRecord ReadRepairRecord(base::FileSystem& fs, const DiskOptions& options) {
  RepairRecord record;
  const absl::StatusOr<std::string> text =
      base::ReadFile(fs, base::JoinPath(options.member_dir, kRepairFile));
  if (!text.ok()) return record;
  for (const absl::string_view line : absl::StrSplit(*text, '\n')) {
    const std::pair<std::string, std::string> words = absl::StrSplit(line, absl::MaxSplits(' ', 1));
    ReadRepairLine(words.first, words.second, record);
  }
  return record;
}

absl::Status WriteRepairRecord(base::FileSystem& fs, const DiskOptions& options, const RepairRecord& record) {
  std::string text =
      base::StrCat("cause ", RepairCauseName(record.cause), "\ndatabase ", record.database, "\n");
  for (const auto& [name, field] : kRepairNumbers) base::StrAppend(&text, name, " ", record.*field, "\n");
  return base::WriteFileAtomically(fs, base::JoinPath(options.member_dir, kRepairFile), text);
}

absl::Status RequestRepair(base::FileSystem& fs, const DiskOptions& options, RepairCause cause,
                           base::Nanos now) {
  RepairRecord record = ReadRepairRecord(fs, options);
  const std::string active = ActiveDatabaseNumber(fs, options);
  record.cause = record.database == active ? std::max(record.cause, cause) : cause;
  record.database = active;
  const int64_t seconds = std::chrono::duration_cast<std::chrono::seconds>(now).count();
  const bool recurs = record.found_at != 0 && seconds - record.found_at < kRecurrenceSeconds;
  record.recurrences = recurs ? record.recurrences + 1 : 0;
  record.found_at = seconds;
  return WriteRepairRecord(fs, options, record);
}

std::string ActiveDatabaseNumber(base::FileSystem& fs, const DiskOptions& options) {
  return DatabaseNumberIn(base::ReadFile(fs, base::JoinPath(options.backend_dir, "ACTIVE")).value_or(""));
}

std::vector<Member> ReadPeers(base::FileSystem& fs, const DiskOptions& options) {
  return PeersIn(fs, options.member_dir);
}

std::vector<Member> PeersOrStored(base::FileSystem& fs, const std::string& member_dir,
                                  const std::vector<Member>& stored) {
  const auto started = [](const std::vector<Member>& members) {
    return std::count_if(members.begin(), members.end(),
                         [](const Member& member) { return member.IsStarted(); });
  };
  const std::vector<Member> peers = PeersIn(fs, member_dir);
  return peers.empty() || started(stored) > started(peers) ? stored : peers;
}

absl::Status WritePeers(base::FileSystem& fs, const DiskOptions& options,
                        const std::vector<Member>& members) {
  return base::WriteFileAtomically(fs, base::JoinPath(options.member_dir, kPeersFile),
                                   MembersToJson(members));
}

}  // namespace kvd::server
