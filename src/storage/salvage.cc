#include "storage/salvage.h"

#include <algorithm>
#include <map>
#include <utility>

#include "absl/strings/escaping.h"
#include "base/strings.h"
#include "storage/meta.h"
#include "storage/records.h"
#include "storage/store.h"
#include "storage/stored_record.h"

namespace kvd::storage {
namespace {

// The engine keys between these two cannot be read.
struct Unreadable {
  std::string after;
  std::string before;
};

// The key as a number, plus 2 to the power of `bit`.
std::string AddBit(std::string key, size_t bit) {
  unsigned carry = 1U << (bit % 8);
  for (size_t at = key.size() - bit / 8; at-- > 0 && carry != 0; carry >>= 8) {
    carry += static_cast<unsigned char>(key[at]);
    key[at] = static_cast<char>(carry);
  }
  return key;
}

// The first position after the damage that follows `key`, by an exponential and then a binary search.
std::string PastDamage(Engine& engine, std::string key, const std::string& end) {
  constexpr size_t kPrecisionBytes = 128;
  key.resize(key.size() + kPrecisionBytes);
  const auto readable = [&](const std::string& lower) {
    const DamageProbe probe;
    return lower >= end || (engine.NewIterator({.lower = lower, .upper = end}) != nullptr && !probe.found());
  };
  size_t bit = 0;
  for (; !readable(AddBit(key, bit)); ++bit) key = AddBit(key, bit);
  while (bit-- > 0) {
    if (!readable(AddBit(key, bit))) key = AddBit(key, bit);
  }
  return AddBit(key, 0);
}

std::vector<Unreadable> VisitReadable(
    Engine& engine, Table table,
    absl::FunctionRef<void(std::string_view key, std::string_view value)> visit) {
  std::vector<Unreadable> gaps;
  const std::string end = TableEnd(table);
  for (std::string at = TableKey(table, {}); at < end; at = PastDamage(engine, at, end)) {
    const DamageProbe probe;
    for (auto it = engine.NewIterator({.lower = at, .upper = end, .keep_cached = false});
         it->Valid() && !probe.found(); it->Next()) {
      at = it->key();
      if (!gaps.empty() && gaps.back().before == end) gaps.back().before = at;
      visit(it->key().substr(1), it->value());
    }
    if (!probe.found()) break;
    if (gaps.empty() || gaps.back().before != end) gaps.push_back({at, end});
  }
  return gaps;
}

std::string QuotedKey(std::string_view key) {
  return base::StrCat("\"", absl::CHexEscape(base::ToAbsl(key)), "\"");
}

int64_t RevisionOr(const std::string& engine_key, int64_t otherwise) {
  Revision revision;
  bool tombstone = false;
  return DecodeRevisionKey(std::string_view(engine_key).substr(1), &revision, &tombstone) ? revision.main
                                                                                          : otherwise;
}

// The stored records by key. The latest records are complete up to the revision `through`.
std::map<std::string, std::string> NewestRecords(Engine& from, int64_t through, int64_t revision,
                                                 std::vector<std::string>& losses) {
  std::map<std::string, std::string> live;
  const std::vector<Unreadable> of_latest =
      VisitReadable(from, Table::kLatest,
                    [&live](std::string_view key, std::string_view stored) { live.emplace(key, stored); });
  const auto lacks_latest = [&of_latest](const std::string& key) {
    return std::any_of(of_latest.begin(), of_latest.end(),
                       [&key](const Unreadable& gap) { return gap.after < key && key < gap.before; });
  };
  const std::vector<Unreadable> of_history =
      VisitReadable(from, Table::kRevision, [&](std::string_view at, std::string_view stored) {
        Revision written;
        bool tombstone = false;
        StoredRecord record;
        if (!DecodeRevisionKey(at, &written, &tombstone) || IsRaisedRevision(stored, tombstone) ||
            !DecodeStored(stored, &record))
          return;
        const std::string key(record.kv.key);
        if (written.main <= through && !lacks_latest(TableKey(Table::kLatest, key))) return;
        if (StoredRecord known; DecodeStored(live[key], &known) && known.kv.mod_revision > written.main)
          return;
        live[key] = stored;
        if (tombstone) live.erase(key);
      });
  for (const Unreadable& gap : of_history) {
    const int64_t first = RevisionOr(gap.after, 1);
    const int64_t last = RevisionOr(gap.before, revision);
    if (last > through)
      losses.push_back(base::StrCat("changes of the revisions ", std::max(first, through + 1), " to ", last));
    for (const Unreadable& keys : of_latest) {
      losses.push_back(base::StrCat("changes of the revisions ", first, " to ", last, " to keys between ",
                                    QuotedKey(keys.after.substr(1)), " and ",
                                    keys.before.size() > 1 ? QuotedKey(keys.before.substr(1)) : "the end"));
    }
  }
  return live;
}

// False if it is damaged.
bool ReadMeta(Engine& engine, std::string_view key, absl::FunctionRef<void(std::string_view)> use) {
  const DamageProbe probe;
  engine.Get(TableKey(Table::kMeta, key), use);
  return !probe.found();
}

std::string RevisionKeyOf(Revision revision) {
  std::string key;
  AppendRevisionKey(key, revision, /*tombstone=*/false);
  return key;
}

}  // namespace

absl::StatusOr<Salvaged> Salvage(Engine& from, Engine& to) {
  Salvaged salvaged;
  MetaState state;
  bool is_known = true;
  salvaged.lacks_position =
      !ReadMeta(from, kStateKey, [&](std::string_view bytes) { is_known &= DecodeState(bytes, &state); });
  int64_t through = state.revision;
  // Without this mark, the whole history is read.
  if (!ReadMeta(from, kLatestThroughKey,
                [&](std::string_view bytes) { is_known &= DecodeRevisionMark(bytes, &through); }))
    through = 0;
  if (!is_known) return absl::DataLossError("the database has its position in an unknown format");
  if (salvaged.lacks_position) {
    state.applied_index = state.applied_term = 1;
    VisitReadable(from, Table::kRevision, [&state](std::string_view at, std::string_view) {
      state.revision = RevisionOr(TableKey(Table::kRevision, at), state.revision);
    });
    salvaged.losses.push_back(
        base::StrCat("any writes from revision ", state.revision + 1,
                     " on: the database's position in the log is damaged, so the log is not applied"));
  }

  const DamageProbe probe;
  std::vector<std::string>& losses = salvaged.losses;
  std::map<std::string, std::string> newest = NewestRecords(from, through, state.revision, losses);
  salvaged.may_change_writes = !losses.empty();
  StoreBuilder builder(to);
  absl::Status status;
  for (const Bucket& bucket : kBuckets) {
    const auto add = [&](std::string_view key, std::string_view value) {
      status.Update(builder.Add(bucket.name, key, value));
    };
    if (bucket.table == Table::kRevision || VisitReadable(from, bucket.table, add).empty()) continue;
    losses.push_back(base::StrCat("some or all rows of the table ", QuotedKey(bucket.name)));
    salvaged.lacks_auth_switch |= bucket.table == Table::kAuth;
    salvaged.lacks_users |= bucket.table == Table::kAuthUsers;
    const bool is_of_members = bucket.table == Table::kMembers || bucket.table == Table::kMembersRemoved ||
                               bucket.table == Table::kCluster || bucket.table == Table::kMeta;
    (is_of_members ? salvaged.lacks_members : salvaged.may_change_writes) = true;
  }
  std::multimap<int64_t, std::pair<std::string, std::string>> by_revision;
  for (auto& [key, stored] : newest) {
    StoredRecord record;
    DecodeStored(stored, &record);
    by_revision.emplace(record.kv.mod_revision, std::pair(key, std::move(stored)));
  }
  Revision last;
  for (const auto& [revision, record] : by_revision) {
    const DamageProbe of_value;
    last = {revision, last.main == revision ? last.sub + 1 : 0};
    const auto add = [&](std::string_view whole) {
      status.Update(builder.Add("key", RevisionKeyOf(last), whole));
    };
    UseRecord(from, record.second, nullptr, add);
    if (!of_value.found()) continue;
    StoredRecord reference;
    DecodeStored(record.second, &reference);
    reference.kv.value = kLostValue;
    std::string whole;
    AppendKeyValue(whole, reference.kv);
    add(whole);
    salvaged.lost_values.push_back(record.first);
  }
  // Entries of the log must get the revisions and the errors that they had.
  if (state.revision > std::max<int64_t>(last.main, 1))
    status.Update(builder.Add("key", RevisionKeyOf({state.revision, 0}), {}));
  if (state.compact_revision >= 0)
    status.Update(builder.Add("meta", "finishedCompactRev", RevisionKeyOf({state.compact_revision, 0})));
  if (salvaged.lacks_members) builder.SetConfState("{}");
  builder.SetApplied({state.applied_index, state.applied_term});
  status.Update(builder.Finish());
  status.Update(probe.status());
  if (!status.ok()) return status;
  return salvaged;
}

}  // namespace kvd::storage
