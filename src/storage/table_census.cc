#include "storage/table_census.h"

#include <algorithm>

#include "base/bytes.h"
#include "base/mix_bits.h"
#include "storage/meta.h"

namespace kvd::storage {
namespace {

// kTables.size() for another table.
size_t PlaceOfTable(Table table) {
  const auto& tables = TableCensus::kTables;
  return static_cast<size_t>(std::find(tables.begin(), tables.end(), table) - tables.begin());
}

}  // namespace

bool TableCensus::Counts(Table table, std::string_view key) {
  if (table != Table::kMeta) return PlaceOfTable(table) < kTables.size();
  return key != kStateKey && key != kConfStateKey && key != kSweptRevisionKey && key != kLatestThroughKey;
}

void TableCensus::Put(Table table, std::string_view key) {
  if (!Counts(table, key)) return;
  Keys& keys = keys_[PlaceOfTable(table)];
  if (key.size() == sizeof(uint64_t)) {
    const uint64_t number = base::LoadBigEndian64(key.data());
    if (keys.numbers.insert(number).second && table == Table::kLease) lease_sum_ += base::MixNext(0, number);
  } else {
    keys.others.insert(std::string(key));
  }
  changed_ = true;
}

void TableCensus::Delete(Table table, std::string_view key) {
  if (!Counts(table, key)) return;
  Keys& keys = keys_[PlaceOfTable(table)];
  if (key.size() == sizeof(uint64_t)) {
    const uint64_t number = base::LoadBigEndian64(key.data());
    if (keys.numbers.erase(number) > 0 && table == Table::kLease) lease_sum_ -= base::MixNext(0, number);
  } else {
    keys.others.erase(std::string(key));
  }
  changed_ = true;
}

void TableCensus::Publish() {
  if (!changed_) return;
  changed_ = false;
  for (size_t i = 0; i < keys_.size(); ++i)
    published_.counts_[i] = keys_[i].numbers.size() + keys_[i].others.size();
  leases_ = published_.Of(Table::kLease);
}

uint64_t TableCensus::Rows::Of(Table table) const {
  const size_t place = PlaceOfTable(table);
  return place < counts_.size() ? counts_[place] : 0;
}

}  // namespace kvd::storage
