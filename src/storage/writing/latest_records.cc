#include "storage/writing/latest_records.h"

#include <algorithm>
#include <utility>

#include "absl/container/flat_hash_set.h"
#include "absl/container/inlined_vector.h"
#include "absl/hash/hash.h"
#include "base/check.h"
#include "base/mutant.h"
#include "base/mutex.h"
#include "base/sites.h"
#include "storage/engine/engine.h"
#include "storage/meta.h"
#include "storage/stored_record.h"

namespace kvd::storage {
namespace {

// Memory of a record besides its bytes: node, hash table, ring, reference count, allocator.
constexpr size_t kOverhead = 192;
// So many bytes of a record count in full (Options::most_bytes).
constexpr size_t kShortRecordBytes = 256;
// Records that one insertion examines for eviction.
constexpr int kEvictionSteps = 8;
// TakeDue takes kMinTaken records, and kTakenPerChange more for each change.
constexpr size_t kMinTaken = 64;
constexpr size_t kTakenPerChange = 2;
// Add prefetches the nodes of this many changes together.
constexpr size_t kGroupChanges = 32;

double ShareOf(size_t part, size_t whole) {
  return whole == 0 ? 1 : static_cast<double>(part) / static_cast<double>(whole);
}

}  // namespace

// One cache line: most reads find the node in memory that the processor has not cached.
struct alignas(64) LatestRecords::Node {
  // Points into `record`.
  std::string_view key() const { return {key_data, key_size}; }
  void SetKey(std::string_view key) {
    key_data = key.data();
    key_size = static_cast<uint32_t>(key.size());
  }

  size_t hash = 0;
  const char* key_data = nullptr;
  uint32_t key_size = 0;
  uint32_t place = 0;  // index in its shard's ring
  base::SharedBytes record;
  Revision revision;
  uint32_t cost = 0;  // CostOf(record)
  bool deleted = false;
  bool large = false;      // the engine's table gets a reference (stored_record.h)
  bool unwritten = false;  // true: it is in round_ or in next_round_
  bool used = false;       // read since EvictSome examined it last
};

// A part of the records, chosen by the hash of the key. Nodes change only under the lock of LatestTable, except
// for `used`.
struct alignas(64) LatestRecords::Shard {
  struct Wanted {
    std::string_view key;
    size_t hash;
  };
  // Notes the first node that the hash table tries, without reading it. That is mostly the right one. It matches no
  // node, because Abseil checks that a match has the same hash.
  struct Likely {
    size_t hash;
    const Node** first;
  };
  struct HashOf {
    using is_transparent = void;
    size_t operator()(const Node* node) const { return node->hash; }
    size_t operator()(const Wanted& wanted) const { return wanted.hash; }
    size_t operator()(const Likely& likely) const { return likely.hash; }
  };
  struct SameKey {
    using is_transparent = void;
    bool operator()(const Node* a, const Node* b) const { return a == b; }
    bool operator()(const Node* a, const Wanted& b) const { return a->hash == b.hash && a->key() == b.key; }
    bool operator()(const Node* a, const Likely& b) const {
      if (*b.first == nullptr) *b.first = a;
      return false;
    }
  };

  void Add(std::unique_ptr<Node> node) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mu) {
    node->place = static_cast<uint32_t>(ring.size());
    bytes += node->cost;
    nodes.insert(node.get());
    ring.push_back(node.release());
  }
  std::unique_ptr<Node> Remove(Node* node) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mu) {
    nodes.erase(node);
    ring.back()->place = node->place;
    ring[node->place] = ring.back();
    ring.pop_back();
    bytes -= node->cost;
    return std::unique_ptr<Node>(node);
  }
  // Prefetches the address that `part` returns for the likely node with this hash.
  template <typename Part>
  void Prefetch(size_t hash, Part part) {
    base::MutexLock lock(mu);
    const Node* first = nullptr;
    (void)nodes.contains(Likely{hash, &first});
    if (first != nullptr) __builtin_prefetch(part(first));
  }
  void EvictSome(size_t capacity) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mu);

  base::Mutex mu;
  absl::flat_hash_set<Node*, HashOf, SameKey> nodes ABSL_GUARDED_BY(mu);
  std::vector<Node*> ring ABSL_GUARDED_BY(mu);  // the same nodes, in the order of eviction; owns them
  size_t hand ABSL_GUARDED_BY(mu) = 0;          // the next node of the ring to examine for eviction
  size_t bytes ABSL_GUARDED_BY(mu) = 0;
  uint64_t changes ABSL_GUARDED_BY(mu) = 0;  // added so far
};

LatestRecords::LatestRecords(const Options& options)
    : options_(options),
      weight_(options.most_bytes > options.capacity_bytes ? 256 * options.capacity_bytes / options.most_bytes
                                                          : 256),
      shards_(std::make_unique<Shard[]>(kShards)) {}

LatestRecords::~LatestRecords() {
  for (size_t i = 0; i < kShards; ++i) {
    base::MutexLock lock(shards_[i].mu);
    for (Node* node : shards_[i].ring) delete node;
  }
}

LatestRecords::Shard& LatestRecords::ShardOf(size_t hash) const {
  return shards_[(hash >> 40) % kShards];  // the hash table uses the low bits
}

uint32_t LatestRecords::CostOf(const base::SharedBytes& record) const {
  const size_t in_full = std::min(record.size(), kShortRecordBytes);
  return static_cast<uint32_t>(kOverhead + in_full + (record.size() - in_full) * weight_ / 256);
}

LatestRecords::Found LatestRecords::Find(std::string_view key) const {
  Found found;
  found.hash = absl::HashOf(key);
  Shard& shard = ShardOf(found.hash);
  base::MutexLock lock(shard.mu);
  auto it = shard.nodes.find(Shard::Wanted{key, found.hash});
  if (it == shard.nodes.end()) {
    found.changes = shard.changes;
    return found;
  }
  Node& node = **it;
  if (!node.used) node.used = true;  // a write would take the cache line from the other readers
  found.answer = node.deleted ? Answer::kDeleted : Answer::kLive;
  found.record = node.record;
  found.mod_revision = node.revision.main;
  return found;
}

void LatestRecords::Remember(const Found& unknown, std::string_view record) {
  if (record.size() + kOverhead > options_.capacity_bytes / kShards / 8) return;
  auto node = std::make_unique<Node>();
  node->record = base::SharedBytes::Copy(record);
  node->cost = CostOf(node->record);
  KeyValueView kv;
  KVD_CHECK(DecodeKeyValue(node->record.view(), &kv), "a stored record does not decode");
  node->SetKey(kv.key);
  node->revision = {kv.mod_revision, 0};
  node->hash = unknown.hash;
  Shard& shard = ShardOf(unknown.hash);
  base::MutexLock lock(shard.mu);
  if (shard.changes != unknown.changes) return;
  if (shard.nodes.contains(Shard::Wanted{node->key(), node->hash})) return;  // another reader was faster
  shard.EvictSome(options_.capacity_bytes / kShards);  // before Add, so that it does not evict the new record
  shard.Add(std::move(node));
}

// The second-chance algorithm: a record that was used since its last examination stays until the next one.
// Unwritten records stay.
void LatestRecords::Shard::EvictSome(size_t capacity) {
  for (int i = 0; i < kEvictionSteps && bytes > capacity; ++i) {
    if (hand >= ring.size()) hand = 0;
    Node* node = ring[hand++];
    if (node->unwritten || node->used) {
      node->used = false;
    } else {
      Remove(node);  // the last node of the ring takes its place
    }
  }
}

void LatestRecords::Add(absl::Span<Event> events) {
  for (size_t i = 0; i < events.size(); i += kGroupChanges) AddGroup(events.subspan(i, kGroupChanges));
  next_round_changes_ += events.size();
}

// A change misses the cache three times: for the node, its key, and the reference count of the old record. Each
// loop starts one of these loads for all changes, so that they overlap.
void LatestRecords::AddGroup(absl::Span<Event> events) {
  absl::InlinedVector<size_t, kGroupChanges> hashes;
  for (const Event& event : events) hashes.push_back(absl::HashOf(event.key));
  if (events.size() > 1) {
    for (size_t hash : hashes) ShardOf(hash).Prefetch(hash, [](const Node* node) { return node; });
    for (size_t hash : hashes) ShardOf(hash).Prefetch(hash, [](const Node* node) { return node->key_data; });
  }
  for (size_t i = 0; i < events.size(); ++i) AddOne(events[i], hashes[i]);
  for (const Event& event : events) __builtin_prefetch(event.previous.data());
}

void LatestRecords::AddOne(Event& event, size_t hash) {
  Shard& shard = ShardOf(hash);
  const uint32_t cost = CostOf(event.kv);
  uint32_t replaced_cost = 0;
  base::MutexLock lock(shard.mu);
  ++shard.changes;
  auto it = shard.nodes.find(Shard::Wanted{event.key, hash});
  Node* node;
  if (it == shard.nodes.end()) {
    auto fresh = std::make_unique<Node>();
    node = fresh.get();
    node->SetKey(event.key);
    node->record = event.kv;
    node->cost = cost;
    node->hash = hash;
    shard.Add(std::move(fresh));
  } else {
    node = *it;
    // A transaction may change a key twice. The previous record of both changes is the one before the transaction.
    if (!node->deleted && node->revision.main < event.revision.main) event.previous = std::move(node->record);
    node->record = event.kv;
    node->SetKey(event.key);
    replaced_cost = std::exchange(node->cost, cost);
    shard.bytes = shard.bytes - replaced_cost + cost;
  }
  node->revision = event.revision;
  node->large = event.large;
  node->deleted = event.type == Event::Type::kDelete;
  if (!node->unwritten) {
    node->unwritten = true;
    next_round_.push_back(node);
    next_round_bytes_ += cost;
    unwritten_.fetch_add(1, std::memory_order_release);
  } else if (cost > replaced_cost) {
    next_round_bytes_ += cost - replaced_cost;
  }
  shard.EvictSome(options_.capacity_bytes / kShards);
}

// Starts a round with the rest of the last one and all records that became unwritten since, in key order.
void LatestRecords::BeginRound(int64_t revision) {
  struct Place {
    uint64_t chunk;  // the eight bytes of the key after the common prefix
    Node* node;
  };
  round_.erase(round_.begin(), round_.begin() + static_cast<ptrdiff_t>(taken_end_));
  round_.insert(round_.end(), next_round_.begin(), next_round_.end());
  taken_begin_ = taken_end_ = 0;
  round_through_ = revision;
  next_round_.clear();
  next_round_bytes_ = next_round_changes_ = 0;
  if (round_.empty()) return;
  // Most keys have a long common prefix. Comparing the eight bytes after it usually decides, without reading
  // the keys again.
  std::string_view prefix = round_[0]->key();
  for (const Node* node : round_) {
    const std::string_view key = node->key();
    size_t n = 0;
    while (n < prefix.size() && n < key.size() && prefix[n] == key[n]) ++n;
    prefix = prefix.substr(0, n);
  }
  std::vector<Place> places;
  places.reserve(round_.size());
  for (Node* node : round_) {
    char chunk[8] = {};
    std::string_view rest = node->key().substr(prefix.size(), sizeof chunk);
    std::copy(rest.begin(), rest.end(), chunk);
    places.push_back({base::LoadBigEndian64(chunk), node});
  }
  std::sort(places.begin(), places.end(), [](const Place& a, const Place& b) {
    return a.chunk != b.chunk ? a.chunk < b.chunk : a.node->key() < b.node->key();
  });
  for (size_t i = 0; i < places.size(); ++i) round_[i] = places[i].node;
}

bool LatestRecords::TakeDue(size_t changes, int64_t revision, WriteBatch& batch) {
  size_t max_records = kMinTaken + kTakenPerChange * changes;
  // A round is spread over the first half of the time in which the next one becomes due. Written at once, it would fill
  // a memtable faster than the pace of flushes empties one.
  const bool has_round = taken_end_ < round_.size();
  const double share = has_round ? ShareOf(taken_end_, round_.size()) / 2 : 1;
  bool due = ShareOf(next_round_bytes_, options_.due_bytes) >= share ||
             ShareOf(next_round_changes_, options_.due_changes) >= share;
  if (KVD_BUGGIFY("storage/latest due")) {
    due = has_round || !next_round_.empty();
    max_records = 1;
  }
  return due && TakeSome(max_records, revision, batch);
}

bool LatestRecords::TakeSome(size_t max_records, int64_t revision, WriteBatch& batch) {
  if (taken_end_ == round_.size()) BeginRound(revision);
  if (taken_end_ == round_.size()) return false;
  AppendUntil(std::min(round_.size(), taken_end_ + max_records), batch);
  return true;
}

bool LatestRecords::TakeAll(int64_t revision, WriteBatch& batch) {
  if (AllWritten()) return false;
  BeginRound(revision);
  AppendUntil(round_.size(), batch);
  return true;
}

void LatestRecords::AppendUntil(size_t end, WriteBatch& batch) {
  taken_begin_ = taken_end_;
  for (; taken_end_ < end; ++taken_end_) {
    const Node& node = *round_[taken_end_];
    key_buffer_.assign(1, static_cast<char>(Table::kLatest));
    key_buffer_.append(node.key());
    if (node.deleted) {
      batch.Delete(key_buffer_);
    } else if (node.large) {
      reference_buffer_.clear();
      AppendReference(reference_buffer_, node.record.view(), node.revision.sub);
      batch.Put(key_buffer_, reference_buffer_);
    } else {
      batch.Put(key_buffer_, node.record.view());
    }
  }
  if (taken_end_ == round_.size() || KVD_MUTANT("latest_mark_before_records")) {
    batch.Put(TableKey(Table::kMeta, kLatestThroughKey), EncodeRevisionMark(round_through_));
  }
}

void LatestRecords::MarkWritten() {
  for (; taken_begin_ < taken_end_; ++taken_begin_) {
    Node* node = round_[taken_begin_];
    Shard& shard = ShardOf(node->hash);
    std::unique_ptr<Node> gone;
    base::MutexLock lock(shard.mu);
    node->unwritten = false;
    if (node->deleted) gone = shard.Remove(node);
    shard.EvictSome(options_.capacity_bytes / kShards);
    unwritten_.fetch_sub(1, std::memory_order_release);
  }
  if (taken_end_ == round_.size()) {
    round_.clear();
    taken_begin_ = taken_end_ = 0;
    written_through_ = round_through_;
  }
}

void LatestRecords::PutBack() {
  taken_end_ = taken_begin_;
}

}  // namespace kvd::storage
