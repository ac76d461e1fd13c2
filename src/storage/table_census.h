// The keys of the tables that other parts keep in the store: leases, members, users and so on. The key index does
// not know these tables, so a scan of one compares the number of its rows with this census.
//
// Threads: Put, Delete and Publish run on the apply thread, Publish as part of a commit. rows() may run on any thread
// that holds a PublishedState::BetweenCommits.
#pragma once

#include <array>
#include <atomic>
#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>

#include "absl/container/flat_hash_set.h"
#include "storage/records.h"

namespace kvd::storage {

class TableCensus {
 public:
  static constexpr std::array kTables = {Table::kAlarm,          Table::kMembers, Table::kCluster,
                                         Table::kMembersRemoved, Table::kAuth,    Table::kAuthRoles,
                                         Table::kAuthUsers,      Table::kMeta,    Table::kLease};
  // False for the history, the latest records, large values, and the store's own records in kMeta.
  static bool Counts(Table table, std::string_view key);

  // Both ignore a key that does not count.
  void Put(Table table, std::string_view key);
  void Delete(Table table, std::string_view key);
  // The changes so far are in the engine now.
  void Publish();

  // A hash of the IDs in the table kLease, with all changes so far. Apply thread.
  uint64_t lease_sum() const { return lease_sum_; }

  // The published number of rows. The type has all tables at one point in time.
  class Rows {
   public:
    uint64_t Of(Table table) const;

   private:
    friend class TableCensus;
    std::array<uint64_t, kTables.size()> counts_ = {};
  };
  const Rows& rows() const { return published_; }
  // The published number of leases. Any thread.
  uint64_t leases() const { return leases_; }

 private:
  struct Keys {
    absl::flat_hash_set<uint64_t> numbers;  // keys of eight bytes: there may be millions of leases
    absl::flat_hash_set<std::string> others;
  };

  std::array<Keys, kTables.size()> keys_;
  Rows published_;
  std::atomic<uint64_t> leases_{0};
  uint64_t lease_sum_ = 0;
  bool changed_ = false;
};

}  // namespace kvd::storage
