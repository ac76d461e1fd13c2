#include "server/disk/epoch_state.h"

#include <algorithm>
#include <string_view>

#include "base/crc32c.h"
#include "base/random.h"
#include "base/strings.h"
#include "server/disk/log_membership.h"
#include "server/lease/lease_record.h"
#include "storage/store.h"

namespace kvd::server {
namespace {

uint32_t GenerationAfter(uint64_t epoch) {
  return std::min(GenerationOf(epoch) + 1, kLastGeneration);
}

// Reserved leases and alarms are left out, because the tools that restore treat them differently.
uint64_t OriginOf(const storage::Store& store) {
  uint32_t tables = base::Crc32c(0, base::StrCat(store.current_revision()));
  store.ForEachInTable(storage::Table::kLease, [&tables](std::string_view key, std::string_view value) {
    const absl::StatusOr<LeaseRecord> lease = DecodeLeaseRecord(value);
    if (lease.ok() && !IsReservedLease(lease->id)) tables = base::Crc32c(tables, key);
  });
  for (const storage::Table table : {storage::Table::kAuthRoles, storage::Table::kAuthUsers}) {
    store.ForEachInTable(table, [&tables](std::string_view key, std::string_view value) {
      tables = base::Crc32c(base::Crc32c(tables, key), value);
    });
  }
  return std::max<uint64_t>((uint64_t{store.HashKv(0).hash} << 32) | tables, 1);
}

// A restore can keep a cluster ID that does not follow from its members. Only the origin then tells a machine that was
// restored with other members.
uint64_t OriginWithMembers(const MemberDisk::State& state) {
  std::vector<uint64_t> ids;
  for (const Member& member : MembersIn(*state.store).members) ids.push_back(member.id);
  const uint64_t of_members = ids.empty() ? state.cluster_id : ClusterIdOf(std::move(ids));
  return std::max<uint64_t>(OriginOf(*state.store) ^ of_members ^ state.cluster_id, 1);
}

}  // namespace

uint64_t NewestEpochIn(const storage::Store& store) {
  uint64_t newest = 0;
  store.ForEachInTable(storage::Table::kLease, [&newest](std::string_view, std::string_view value) {
    const absl::StatusOr<LeaseRecord> lease = DecodeLeaseRecord(value);
    if (lease.ok()) newest = std::max(newest, EpochOfLease(lease->id, lease->ttl_s));
  });
  return newest;
}

std::optional<EpochState> FirstEpochState(const MemberDisk::State& state, bool is_restored) {
  // A new cluster and a restore by etcdutl write term 1. The first vote and the first leader come in term 2.
  if (state.hard.term > 1 && !is_restored) return std::nullopt;
  const bool joins = state.log->LastIndex() == 0;
  if (joins) return EpochState{.blank = true};
  return EpochState{.origin = OriginWithMembers(state),
                    .first_generation = GenerationAfter(NewestEpochIn(*state.store)),
                    .blank = true};
}

EpochState ForcedEpochState(const MemberDisk::State& state, uint64_t seed, uint64_t known) {
  const uint64_t before =
      std::max({state.epoch.value_or(EpochState()).id, NewestEpochIn(*state.store), known});
  base::Random random(seed ^ state.member_id ^ before);
  return {.id = MakeEpochId(GenerationAfter(before), /*named_late=*/false, random.Next())};
}

}  // namespace kvd::server
