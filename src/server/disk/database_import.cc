#include "server/disk/database_import.h"

#include "base/log.h"
#include "server/disk/conf_state_codec.h"

namespace kvd::server {
namespace {

constexpr std::string_view kMembersBucket = "members";
constexpr std::string_view kRemovedBucket = "members_removed";
constexpr std::string_view kRemovedValue = "removed";

absl::Status AddMembers(const ImportedMembers& from, storage::StoreBuilder& builder) {
  for (const Member& member : from.members) {
    absl::Status added = builder.Add(kMembersBucket, base::HexId(member.id), MemberToJson(member));
    if (!added.ok()) return added;
  }
  for (uint64_t id : from.removed) {
    absl::Status added = builder.Add(kRemovedBucket, base::HexId(id), kRemovedValue);
    if (!added.ok()) return added;
  }
  return absl::OkStatus();
}

}  // namespace

absl::Status ImportDatabase(base::FileSystem& fs, const std::string& path, storage::Engine& engine,
                            const ImportOptions& options, GoOn go_on) {
  storage::StoreBuilder builder(engine);
  const auto is_kept = [&](std::string_view bucket) {
    return !options.members || (bucket != kMembersBucket && bucket != kRemovedBucket);
  };
  if (absl::Status read = ReadSnapshotFile(fs, path, builder, go_on, is_kept); !read.ok()) return read;
  if (options.members) {
    if (absl::Status added = AddMembers(*options.members, builder); !added.ok()) return added;
  }
  if (options.applied) builder.SetApplied(*options.applied);
  if (options.conf_state) builder.SetConfState(ConfStateToJson(*options.conf_state));
  if (absl::Status room = go_on(); !room.ok()) return room;
  if (absl::Status finished = builder.Finish(); !finished.ok()) return finished;
  return options.check_history ? builder.CheckHistory() : absl::OkStatus();
}

}  // namespace kvd::server
