#include "storage/index/key_index.h"

#include <algorithm>
#include <array>
#include <bit>
#include <numeric>
#include <utility>

#include "absl/container/flat_hash_map.h"
#include "absl/container/inlined_vector.h"
#include "base/check.h"
#include "base/mix_bits.h"
#include "base/mutant.h"
#include "storage/index/key_index_nodes.h"

namespace kvd::storage {
using key_index_internal::Entry;
using key_index_internal::FingerprintOf;
using key_index_internal::Inner;
using key_index_internal::kFanout;
using key_index_internal::kLoadFanout;
using key_index_internal::kMaxHeight;
using key_index_internal::Leaf;
using key_index_internal::MaskBelow;
using key_index_internal::Node;
using key_index_internal::StoredBytes;
using key_index_internal::SumOf;
using key_index_internal::TurnedOf;

namespace {

// As the revision of a walk: it skips no deleted key.
constexpr int64_t kAllKeys = -1;

// One call of KeyIndex::CountAt.
struct Counting {
  int64_t revision;
  size_t keys_left;
  int64_t& count;
  std::string& resume_at;

  // Counts the keys in [from, to); an empty string is no bound. False if it has stopped.
  bool In(const Node* node, std::string_view from, std::string_view to) {
    if (node->leaf) return InLeaf(*static_cast<const Leaf*>(node), from, to);
    const auto* inner = static_cast<const Inner*>(node);
    const int first = from.empty() ? 0 : inner->ChildFor(from);
    const int last = to.empty() ? inner->n - 1 : inner->ChildFor(to);
    for (int i = first; i <= last; ++i) {
      const std::string_view lower = i == first ? from : std::string_view();
      const std::string_view upper = i == last ? to : std::string_view();
      if (lower.empty() && upper.empty() && inner->turned[i] <= revision) {
        count += inner->below[i].keys;
      } else if (!In(inner->children[i], lower, upper)) {
        return false;
      }
    }
    return true;
  }

  bool InLeaf(const Leaf& leaf, std::string_view from, std::string_view to) {
    const int begin = from.empty() ? 0 : leaf.LowerBound(from);
    const int end = to.empty() ? leaf.n : leaf.LowerBound(to);
    if (begin >= end) return true;
    if (keys_left == 0) {
      resume_at.assign(leaf.entries[begin]->key());
      return false;
    }
    keys_left -= std::min(keys_left, static_cast<size_t>(end - begin));
    for (int i = begin; i < end; ++i) __builtin_prefetch(leaf.entries[i]);
    for (int i = begin; i < end; ++i) count += leaf.entries[i]->ExistsAt(revision) ? 1 : 0;
    return true;
  }
};

}  // namespace

struct KeyIndex::Tree {
  Node* root = new Leaf;
  int64_t keys = 0;
  LiveSum live;
  int64_t turned = 0;  // Inner::turned of the root
  uint64_t hash_sum = 0;
  int64_t unhashed = 0;
  size_t entry_bytes = 0;
  int64_t stored_bytes = 0;
  size_t node_bytes = sizeof(Leaf);

  // Used while loading:
  std::vector<Entry*> latest;       // live keys with their newest version, keys ascending
  std::vector<Entry*> by_revision;  // the same entries, revisions ascending
  size_t group_begin = 0;           // [group_begin, group_end) of by_revision: the entries of one revision,
  size_t group_end = 0;             // which LoadVersion has reached
  size_t matched = 0;               // entries of `latest` that LoadVersion has found in the history
  absl::flat_hash_map<std::string_view, Entry*> older;  // all other versions

  ~Tree() {
    FreeNode(root, /*with_entries=*/true);
    for (Entry* entry : latest) Entry::Free(entry);
    for (auto& [key, entry] : older) Entry::Free(entry);
  }

  // Sorts copies of the revisions, because each look into an entry would be a cache miss.
  void SortByRevision() {
    std::vector<std::pair<int64_t, Entry*>> order;
    order.reserve(latest.size());
    for (Entry* entry : latest) order.emplace_back(entry->one.mod_main, entry);
    // A radix sort. It is stable, and makes a pass only for the bytes in which revisions differ.
    uint64_t differing = 0;
    for (const auto& one : order) differing |= static_cast<uint64_t>(one.first ^ order.front().first);
    std::vector<std::pair<int64_t, Entry*>> sorted(order.size());
    for (int shift = 0; shift < 64 && differing >> shift != 0; shift += 8) {
      std::array<size_t, 256> next{};
      for (const auto& one : order) ++next[static_cast<uint8_t>(one.first >> shift)];
      std::exclusive_scan(next.begin(), next.end(), next.begin(), size_t{0});
      for (const auto& one : order) sorted[next[static_cast<uint8_t>(one.first >> shift)]++] = one;
      order.swap(sorted);
    }
    sorted = decltype(sorted)();
    by_revision.reserve(latest.size());
    for (const auto& [revision, entry] : order) by_revision.push_back(entry);
  }

  // The entry of `latest` that has this version, or null. Calls come with ascending revisions, so that one
  // pass over by_revision replaces a lookup by key for each.
  Entry* MatchLatest(std::string_view key, const KeyVersion& version) {
    if (version.tombstone) return nullptr;
    const auto main = [&](size_t i) { return by_revision[i]->one.mod_main; };
    if (group_begin == group_end || main(group_begin) < version.mod_main) {
      for (group_begin = group_end; group_begin < by_revision.size() && main(group_begin) < version.mod_main;)
        ++group_begin;
      for (group_end = group_begin; group_end < by_revision.size() && main(group_end) == version.mod_main;) {
        constexpr size_t kAhead = 16;  // the entries lie in key order, so each would be a cache miss
        const Entry* const later = by_revision[std::min(group_end + kAhead, by_revision.size() - 1)];
        __builtin_prefetch(later);
        __builtin_prefetch(later + 1);  // its key
        ++group_end;
      }
    }
    // Entries of one revision are in key order, since the sort was stable.
    const auto begin = by_revision.begin() + static_cast<ptrdiff_t>(group_begin);
    const auto end = by_revision.begin() + static_cast<ptrdiff_t>(group_end);
    if (begin == end || (*begin)->one.mod_main != version.mod_main) return nullptr;
    const auto it =
        std::lower_bound(begin, end, key, [](const Entry* e, std::string_view k) { return e->key() < k; });
    return it != end && (*it)->key() == key ? *it : nullptr;
  }

  // The path from the root to a key's place in a leaf.
  struct Path {
    Inner* inner[kMaxHeight];
    int child[kMaxHeight];
    int depth = 0;
    Leaf* leaf = nullptr;
    int at = 0;
    bool found = false;
  };

  Path Descend(std::string_view key) {
    Path path;
    Node* node = root;
    while (!node->leaf) {
      auto* inner = static_cast<Inner*>(node);
      int i = inner->ChildFor(key);
      KVD_CHECK(path.depth < kMaxHeight, "the index is too high");
      path.inner[path.depth] = inner;
      path.child[path.depth++] = i;
      node = inner->children[i];
    }
    path.leaf = static_cast<Leaf*>(node);
    path.at = path.leaf->Find(key);
    path.found = path.at >= 0;
    if (!path.found) path.at = path.leaf->LowerBound(key);
    return path;
  }

  const Entry* Find(std::string_view key) const {
    const Node* node = root;
    while (!node->leaf) {
      const auto* inner = static_cast<const Inner*>(node);
      node = inner->children[inner->ChildFor(key)];
    }
    const auto* leaf = static_cast<const Leaf*>(node);
    const int at = leaf->Find(key);
    return at >= 0 ? leaf->entries[at] : nullptr;
  }

  void AddLive(const Path& path, const LiveSum& change) {
    for (int d = 0; d < path.depth; ++d) path.inner[d]->below[path.child[d]] += change;
    live += change;
  }

  // Renews the sums over the keys from `first` to `last`, and returns that of the node.
  static LiveSum SumAgain(Node* node, std::string_view first, std::string_view last) {
    if (!node->leaf) {
      auto* inner = static_cast<Inner*>(node);
      for (int i = inner->ChildFor(first), end = inner->ChildFor(last); i <= end; ++i)
        inner->below[i] = SumAgain(inner->children[i], first, last);
    }
    return SumOf(node);
  }

  // A key on this path is created or deleted.
  void Turn(const Path& path, int64_t revision) {
    for (int d = 0; d < path.depth; ++d) {
      int64_t& last = path.inner[d]->turned[path.child[d]];
      last = std::max(last, revision);
    }
    turned = std::max(turned, revision);
  }

  // Adds the entry to hash_sum and unhashed (`sign` 1), or subtracts it (-1).
  void CountHash(const Entry& entry, int64_t sign) {
    if (!entry.live()) return;
    hash_sum += static_cast<uint64_t>(sign) * base::MixBits(entry.hash);
    if (entry.hash == kNotHashed) unhashed += sign;
  }

  void Insert(Path& path, Entry* entry) {
    Leaf* leaf = path.leaf;
    ++keys;
    entry_bytes += entry->bytes();
    AddLive(path, entry->sum());
    if (leaf->n < kFanout) {
      leaf->Insert(path.at, entry);
      return;
    }
    // The leaf is full. Keys that are inserted in ascending order do not split it in half, but start a new
    // one.
    bool at_end = path.at == kFanout && IsLast(path);
    int split = at_end ? kFanout : kFanout / 2;
    Leaf* right = leaf->SplitOff(split);
    node_bytes += sizeof(Leaf);
    if (path.at >= split && (at_end || path.at > split)) {
      right->Insert(path.at - split, entry);
    } else {
      leaf->Insert(path.at, entry);
    }
    InsertSibling(path, path.depth, leaf, right, std::string(right->entries[0]->key()));
  }

  const KeyVersion* Latest(std::string_view key) const {
    const Entry* entry = Find(key);
    return entry ? &entry->data()[entry->count - 1] : nullptr;
  }

  // The number of live keys < key.
  int64_t Rank(std::string_view key) const {
    int64_t rank = 0;
    const Node* node = root;
    while (!node->leaf) {
      const auto* inner = static_cast<const Inner*>(node);
      int child = inner->ChildFor(key);
      for (int i = 0; i < child; ++i) rank += inner->below[i].keys;
      node = inner->children[child];
    }
    const auto* leaf = static_cast<const Leaf*>(node);
    int at = leaf->LowerBound(key);
    return rank + std::popcount(leaf->live & MaskBelow(at));
  }

  // Sums over the live keys < key.
  LiveSum SumBelow(std::string_view key) const {
    LiveSum sum;
    const Node* node = root;
    while (!node->leaf) {
      const auto* inner = static_cast<const Inner*>(node);
      int child = inner->ChildFor(key);
      for (int i = 0; i < child; ++i) sum += inner->below[i];
      node = inner->children[child];
    }
    const auto* leaf = static_cast<const Leaf*>(node);
    return sum += SumOf(leaf, leaf->LowerBound(key));
  }

  // The entries of the leaf that may exist at the revision, as a mask.
  static uint64_t Candidates(const Leaf* leaf, int64_t leaf_turned, int64_t revision) {
    return leaf_turned <= revision ? leaf->live : MaskBelow(leaf->n);
  }
  static bool IsEmptyAt(const Inner* inner, int child, int64_t revision) {
    return inner->below[child].keys == 0 && inner->turned[child] <= revision;
  }

  // Calls visit(entry) for entries >= from, ascending, until it returns false. May skip those that do not exist at
  // `revision`.
  template <typename Visit>
  static bool VisitFrom(const Node* node, int64_t node_turned, int64_t revision, std::string_view from,
                        const Visit& visit) {
    if (node->leaf) {
      const auto* leaf = static_cast<const Leaf*>(node);
      const int first = from.empty() ? 0 : leaf->LowerBound(from);
      for (uint64_t left = Candidates(leaf, node_turned, revision) & ~MaskBelow(first); left != 0;
           left &= left - 1) {
        const int i = std::countr_zero(left);
        // Entries and their versions are scattered in memory. Without this, a walk waits for each in turn.
        if (i + 8 < leaf->n) __builtin_prefetch(leaf->entries[i + 8]);
        if (i + 4 < leaf->n) __builtin_prefetch(leaf->entries[i + 4]->versions().end() - 1);
        if (!visit(leaf->entries[i])) return false;
      }
      return true;
    }
    const auto* inner = static_cast<const Inner*>(node);
    for (int i = inner->ChildFor(from); i < inner->n; ++i, from = {}) {
      if (IsEmptyAt(inner, i, revision)) continue;
      if (!VisitFrom(inner->children[i], inner->turned[i], revision, from, visit)) return false;
    }
    return true;
  }

  // The same for entries < below (empty: all), descending.
  template <typename Visit>
  static bool VisitBelow(const Node* node, int64_t node_turned, int64_t revision, std::string_view below,
                         const Visit& visit) {
    if (node->leaf) {
      const auto* leaf = static_cast<const Leaf*>(node);
      const uint64_t candidates = Candidates(leaf, node_turned, revision);
      for (int i = below.empty() ? leaf->n : leaf->LowerBound(below); i-- > 0;) {
        if ((candidates >> i & 1) != 0 && !visit(leaf->entries[i])) return false;
      }
      return true;
    }
    const auto* inner = static_cast<const Inner*>(node);
    for (int i = below.empty() ? inner->n - 1 : inner->ChildFor(below); i >= 0; --i, below = {}) {
      if (IsEmptyAt(inner, i, revision)) continue;
      if (!VisitBelow(inner->children[i], inner->turned[i], revision, below, visit)) return false;
    }
    return true;
  }

  // Calls visit(entry) for entries of the interval until it has returned as much as `most` in all, or kStop. The result
  // is that of KeyIndex::Walk.
  static constexpr size_t kStop = SIZE_MAX;
  template <typename Visit>
  bool VisitSome(const base::KeyInterval& interval, std::string_view resume, int64_t revision, size_t most,
                 const Visit& visit, std::string* resume_at) const {
    if (interval.empty()) return true;
    size_t seen = 0;
    bool more = false;
    VisitFrom(root, turned, revision, std::max(resume, interval.start()), [&](const Entry* entry) {
      if (interval.Before(entry->key())) return false;
      if (seen >= most) {
        resume_at->assign(entry->key());
        more = true;
        return false;
      }
      const size_t weight = visit(entry);
      seen += weight == kStop ? 0 : weight;
      return weight != kStop;
    });
    return !more;
  }

  void Erase(std::string_view key) {
    Path path = Descend(key);
    KVD_CHECK(path.found, "erasing a key that is not in the index");
    Leaf* leaf = path.leaf;
    Entry* entry = leaf->entries[path.at];
    leaf->Erase(path.at);
    --keys;
    entry_bytes -= entry->bytes();
    Entry::Free(entry);
    // A node is removed when it is empty. Nodes are never merged.
    if (leaf->n > 0 || path.depth == 0) return;
    delete leaf;
    node_bytes -= sizeof(Leaf);
    for (int d = path.depth - 1; d >= 0; --d) {
      path.inner[d]->EraseChild(path.child[d]);
      if (path.inner[d]->n > 0) break;
      if (d == 0) {
        delete path.inner[0];
        node_bytes += sizeof(Leaf) - sizeof(Inner);
        root = new Leaf;
        return;
      }
      delete path.inner[d];
      node_bytes -= sizeof(Inner);
    }
    while (!root->leaf && root->n == 1) {
      auto* old = static_cast<Inner*>(root);
      root = old->children[0];
      delete old;
      node_bytes -= sizeof(Inner);
    }
  }

  // Builds the tree from entries in key order.
  void Build(const std::vector<Entry*>& entries) {
    std::vector<std::pair<Node*, std::string_view>> level;  // nodes, each with its lowest key
    for (size_t i = 0; i < entries.size(); i += kLoadFanout) {
      auto* leaf = new Leaf;
      for (size_t k = i; k < std::min(i + kLoadFanout, entries.size()); ++k) {
        leaf->Insert(leaf->n, entries[k]);
        entry_bytes += entries[k]->bytes();
        CountHash(*entries[k], 1);
        for (const KeyVersion& version : entries[k]->versions())
          stored_bytes += StoredBytes(entries[k]->key(), version);
      }
      level.emplace_back(leaf, leaf->entries[0]->key());
    }
    keys = static_cast<int64_t>(entries.size());
    if (level.empty()) return;
    node_bytes = level.size() * sizeof(Leaf);
    while (level.size() > 1) {
      std::vector<std::pair<Node*, std::string_view>> above;
      for (size_t i = 0; i < level.size(); i += kLoadFanout) {
        auto* inner = new Inner;
        node_bytes += sizeof(Inner);
        for (size_t k = i; k < std::min(i + kLoadFanout, level.size()); ++k) {
          inner->InsertChild(inner->n, k == i ? std::string() : std::string(level[k].second), level[k].first,
                             SumOf(level[k].first), TurnedOf(level[k].first));
        }
        above.emplace_back(inner, level[i].second);
      }
      level = std::move(above);
    }
    delete static_cast<Leaf*>(root);
    root = level[0].first;
    live = SumOf(root);
    turned = TurnedOf(root);
  }

 private:
  static void FreeNode(Node* node, bool with_entries) {
    if (node->leaf) {
      auto* leaf = static_cast<Leaf*>(node);
      for (int i = 0; with_entries && i < leaf->n; ++i) Entry::Free(leaf->entries[i]);
      delete leaf;
      return;
    }
    auto* inner = static_cast<Inner*>(node);
    for (int i = 0; i < inner->n; ++i) FreeNode(inner->children[i], with_entries);
    delete inner;
  }

  static bool IsLast(const Path& path) {
    for (int d = 0; d < path.depth; ++d) {
      if (path.child[d] != path.inner[d]->n - 1) return false;
    }
    return true;
  }

  // Inserts `right`, which was split off `left`, into the parent of `left`. `left` is at `depth` of the path;
  // `key` is the lowest key of `right`.
  void InsertSibling(Path& path, int depth, Node* left, Node* right, std::string key) {
    if (depth == 0) {
      auto* inner = new Inner;
      node_bytes += sizeof(Inner);
      inner->InsertChild(0, std::string(), left, SumOf(left), turned);
      inner->InsertChild(1, std::move(key), right, SumOf(right), turned);
      root = inner;
      return;
    }
    Inner* parent = path.inner[depth - 1];
    int at = path.child[depth - 1];
    const LiveSum moved = SumOf(right);
    const int64_t both_turned = parent->turned[at];
    parent->below[at] -= moved;
    if (parent->n < kFanout) {
      parent->InsertChild(at + 1, std::move(key), right, moved, both_turned);
      return;
    }
    bool at_end = at == kFanout - 1;
    int split = at_end ? kFanout - 1 : kFanout / 2;
    auto* sibling = new Inner;
    node_bytes += sizeof(Inner);
    std::string separator = parent->keys[split];
    for (int i = split; i < kFanout; ++i) {
      sibling->InsertChild(sibling->n, i == split ? std::string() : std::move(parent->keys[i]),
                           parent->children[i], parent->below[i], parent->turned[i]);
      parent->keys[i].clear();
    }
    parent->n = split;
    if (at >= split) {
      sibling->InsertChild(at - split + 1, std::move(key), right, moved, both_turned);
    } else {
      parent->InsertChild(at + 1, std::move(key), right, moved, both_turned);
    }
    InsertSibling(path, depth - 1, parent, sibling, std::move(separator));
  }
};

KeyIndex::KeyIndex() : tree_(std::make_unique<Tree>()) {}
KeyIndex::~KeyIndex() = default;

void KeyIndex::Clear() {
  tree_ = std::make_unique<Tree>();
}

LiveSum KeyIndex::Append(std::string_view key, const KeyVersion& version, uint32_t hash) {
  tree_->stored_bytes += StoredBytes(key, version);
  Tree::Path path = tree_->Descend(key);
  if (!path.found) {
    Entry* entry = Entry::Make(key);
    entry->Push(version);
    entry->hash = hash;
    tree_->CountHash(*entry, 1);
    tree_->Turn(path, version.mod_main);
    tree_->Insert(path, entry);
    return {entry->sum().keys, entry->sum().bytes};
  }
  Entry* entry = path.leaf->entries[path.at];
  KVD_CHECK(entry->data()[entry->count - 1].revision() < version.revision(), "a key's revisions must ascend");
  const LiveSum before = entry->sum();
  if (entry->live() == version.tombstone) tree_->Turn(path, version.mod_main);
  tree_->entry_bytes -= entry->bytes();
  tree_->CountHash(*entry, -1);
  entry->Push(version);
  entry->hash = hash;
  tree_->CountHash(*entry, 1);
  tree_->entry_bytes += entry->bytes();
  LiveSum change = entry->sum();
  change -= before;
  uint64_t bit = uint64_t{1} << path.at;
  path.leaf->live = version.tombstone ? path.leaf->live & ~bit : path.leaf->live | bit;
  tree_->AddLive(path, change);
  return {change.keys, change.bytes};
}

const KeyVersion* KeyIndex::Find(std::string_view key, int64_t revision) const {
  const Entry* entry = tree_->Find(key);
  return entry ? entry->At(revision) : nullptr;
}

const KeyVersion* KeyIndex::FindLatest(std::string_view key) const {
  return tree_->Latest(key);
}

absl::Span<const KeyVersion> KeyIndex::Versions(std::string_view key) const {
  const Entry* entry = tree_->Find(key);
  return entry ? entry->versions() : absl::Span<const KeyVersion>();
}

// Each loop reads what the loop before has prefetched.
void KeyIndex::Prefetch(absl::Span<const std::string_view> keys) const {
  constexpr size_t kUsualKeys = 32;
  if (keys.empty()) return;
  absl::InlinedVector<const Node*, kUsualKeys> nodes(keys.size(), tree_->root);
  while (!nodes[0]->leaf) {  // all leaves are at the same depth
    for (size_t i = 0; i < keys.size(); ++i) {
      const auto* inner = static_cast<const Inner*>(nodes[i]);
      nodes[i] = inner->children[inner->ChildFor(keys[i])];
      // The fingerprints of a leaf reach into its second cache line.
      __builtin_prefetch(nodes[i]);
      __builtin_prefetch(reinterpret_cast<const char*>(nodes[i]) + sizeof(Leaf::fingerprints));
    }
  }
  absl::InlinedVector<Entry* const*, kUsualKeys> slots;
  for (size_t i = 0; i < keys.size(); ++i) {
    const auto* leaf = static_cast<const Leaf*>(nodes[i]);
    const int at = leaf->NextCandidate(FingerprintOf(keys[i]));
    if (at >= 0) __builtin_prefetch(slots.emplace_back(&leaf->entries[at]));
  }
  for (Entry* const* slot : slots) {
    __builtin_prefetch(*slot);
    __builtin_prefetch(*slot + 1);
  }
  for (Entry* const* slot : slots) {
    const Entry& entry = **slot;
    __builtin_prefetch(entry.key().data() + entry.key().size());
    __builtin_prefetch(entry.versions().end() - 1);
    __builtin_prefetch(entry.versions().end());
  }
}

int64_t KeyIndex::CountLive(const base::KeyInterval& interval) const {
  if (interval.empty()) return 0;
  if (interval.is_single()) {
    const KeyVersion* v = FindLatest(interval.start());
    return v && !v->tombstone ? 1 : 0;
  }
  int64_t below = tree_->Rank(interval.start());
  int64_t upto = interval.is_open() ? tree_->live.keys : tree_->Rank(interval.end());
  return upto - below;
}

LiveSum KeyIndex::SumLive(const base::KeyInterval& interval) const {
  if (interval.empty()) return {};
  if (interval.is_single()) {
    const Entry* entry = tree_->Find(interval.start());
    return entry ? entry->sum() : LiveSum{};
  }
  LiveSum sum = interval.is_open() ? tree_->live : tree_->SumBelow(interval.end());
  return sum -= tree_->SumBelow(interval.start());
}

bool KeyIndex::CountAt(const base::KeyInterval& interval, std::string_view resume, int64_t revision,
                       size_t max_keys, int64_t* count, std::string* resume_at) const {
  if (interval.empty()) return true;
  if (interval.is_single()) {
    const Entry* entry = tree_->Find(interval.start());
    if (entry != nullptr && entry->ExistsAt(revision)) ++*count;
    return true;
  }
  return Counting{revision, max_keys, *count, *resume_at}.In(
      tree_->root, std::max(resume, interval.start()),
      interval.is_open() ? std::string_view() : interval.end());
}

int64_t KeyIndex::live_keys() const {
  return tree_->live.keys;
}
int64_t KeyIndex::keys() const {
  return tree_->keys;
}
uint64_t KeyIndex::stored_bytes() const {
  return static_cast<uint64_t>(tree_->stored_bytes);
}
size_t KeyIndex::memory_bytes() const {
  return tree_->entry_bytes + tree_->node_bytes;
}

bool KeyIndex::Walk(const base::KeyInterval& interval, std::string_view resume, int64_t revision,
                    size_t max_keys,
                    absl::FunctionRef<bool(std::string_view key, const KeyVersion& version)> visit,
                    std::string* resume_at) const {
  return tree_->VisitSome(
      interval, resume, revision, max_keys,
      [&](const Entry* entry) {
        const KeyVersion* v = entry->At(revision);
        return v == nullptr || v->tombstone || visit(entry->key(), *v) ? 1 : Tree::kStop;
      },
      resume_at);
}

bool KeyIndex::WalkBack(const base::KeyInterval& interval, int64_t revision, size_t max_keys,
                        absl::FunctionRef<bool(std::string_view key, const KeyVersion& version)> visit,
                        std::string* below) const {
  if (interval.empty()) return true;
  std::string end = std::exchange(*below, {});
  if (end.empty() && !interval.is_open())
    end = interval.is_single() ? std::string(interval.start()) + '\0' : std::string(interval.end());
  Tree::VisitBelow(tree_->root, tree_->turned, revision, end, [&](const Entry* entry) {
    const KeyVersion* v = entry->At(revision);
    if (entry->key() < interval.start() || (v != nullptr && !v->tombstone && !visit(entry->key(), *v)))
      return false;
    if (--max_keys == 0) below->assign(entry->key());
    return max_keys > 0;
  });
  return below->empty();
}

bool KeyIndex::WalkVersions(
    const base::KeyInterval& interval, std::string_view resume, size_t max_versions,
    absl::FunctionRef<void(std::string_view key, absl::Span<const KeyVersion> versions)> visit,
    std::string* resume_at) const {
  return tree_->VisitSome(
      interval, resume, kAllKeys, max_versions,
      [&](const Entry* entry) {
        visit(entry->key(), entry->versions());
        return size_t{entry->count};
      },
      resume_at);
}

uint64_t KeyIndex::hash_sum() const {
  return tree_->hash_sum;
}
int64_t KeyIndex::unhashed_keys() const {
  return tree_->unhashed;
}

void KeyIndex::WalkUnhashed(std::string_view resume, size_t max_keys, size_t max_bytes,
                            absl::FunctionRef<void(std::string_view key, const KeyVersion& version)> visit,
                            std::string* resume_at) const {
  size_t bytes = 0;
  tree_->VisitSome(
      base::KeyInterval::All(), resume, kAllKeys, max_keys,
      [&](const Entry* entry) -> size_t {
        if (!entry->live() || entry->hash != kNotHashed) return 1;
        visit(entry->key(), entry->versions().back());
        bytes += entry->versions().back().record_bytes;
        return bytes < max_bytes ? 1 : max_keys;
      },
      resume_at);
}

bool KeyIndex::SetHash(std::string_view key, Revision revision, uint32_t hash) {
  const Tree::Path path = tree_->Descend(key);
  if (!path.found) return false;
  Entry& entry = *path.leaf->entries[path.at];
  if (entry.versions().back().revision() != revision) return false;
  tree_->CountHash(entry, -1);
  entry.hash = hash;
  tree_->CountHash(entry, 1);
  return true;
}

namespace {

// Does what KeyIndex::Sweep describes, for one key.
void SweepEntry(Entry* entry, int64_t compact_revision, absl::Span<const int64_t> pins,
                absl::FunctionRef<void(const KeyVersion&)> on_drop, bool* kept_for_pins) {
  KeyVersion* v = entry->data();
  const KeyVersion* newest = entry->At(compact_revision);
  if (newest == nullptr) return;
  const auto drop = [&](const KeyVersion& version) {
    if (&version != &v[entry->count - 1]) entry->many.replaced_bytes -= StoredBytes(entry->key(), version);
    on_drop(version);
  };
  auto base = static_cast<uint32_t>(newest - v);
  uint32_t kept = 0;
  for (uint32_t i = 0; i < base; ++i) {
    auto pin = std::lower_bound(pins.begin(), pins.end(), v[i].mod_main);
    if (pin != pins.end() && *pin < v[i + 1].mod_main) {
      v[kept++] = v[i];
    } else {
      drop(v[i]);
    }
  }
  if (kept > 0) *kept_for_pins = true;
  // A tombstone at the compact revision stays, because a watch may start there and has to get the event. An
  // older one stays while a version below it is kept.
  const int64_t hidden = compact_revision + (KVD_MUTANT("compaction_takes_last_delete") ? 1 : 0);
  if (v[base].tombstone && v[base].mod_main < hidden && kept == 0) {
    drop(v[base]);
    ++base;
  }
  if (kept == base) return;
  std::copy(v + base, v + entry->count, v + kept);
  entry->count = kept + (entry->count - base);
  entry->Shrink();
}

}  // namespace

bool KeyIndex::Sweep(int64_t compact_revision, absl::Span<const int64_t> pins, std::string_view resume,
                     size_t max_keys, std::vector<DeadVersion>* dead, bool* kept_for_pins,
                     std::string* resume_at) {
  size_t looked = 0;
  bool more = false;
  std::vector<std::string_view> empty;
  const Entry *first_swept = nullptr, *last_swept = nullptr;
  Tree::VisitFrom(tree_->root, tree_->turned, kAllKeys, resume, [&](Entry* entry) {
    if (looked == max_keys) {
      resume_at->assign(entry->key());
      more = true;
      return false;
    }
    ++looked;
    if (entry->count > 1 || !entry->live()) {
      tree_->entry_bytes -= entry->bytes();
      const auto drop = [&](const KeyVersion& version) {
        dead->push_back({version.revision(), version.tombstone, version.large});
        tree_->stored_bytes -= StoredBytes(entry->key(), version);
        if (first_swept == nullptr) first_swept = entry;
        last_swept = entry;
      };
      SweepEntry(entry, compact_revision, pins, drop, kept_for_pins);
      tree_->entry_bytes += entry->bytes();
      if (entry->count == 0) empty.push_back(entry->key());
    }
    return true;
  });
  if (first_swept != nullptr)
    tree_->live = Tree::SumAgain(tree_->root, first_swept->key(), last_swept->key());
  for (std::string_view key : empty) tree_->Erase(key);
  return !more;
}

void KeyIndex::LoadLatest(std::string_view key, const KeyVersion& version, uint32_t hash) {
  KVD_CHECK(tree_->latest.empty() || tree_->latest.back()->key() < key, "keys must be loaded in order");
  Entry* entry = Entry::Make(key);
  entry->Push(version);
  entry->hash = hash;
  tree_->latest.push_back(entry);
}

void KeyIndex::LoadVersion(std::string_view key, const KeyVersion& version, uint32_t hash) {
  if (tree_->by_revision.empty() && !tree_->latest.empty()) tree_->SortByRevision();
  if (Entry* entry = tree_->MatchLatest(key, version)) {
    entry->one = version;
    // Reads use both copies of the record. So the digest must differ from that of other members if either does.
    if (entry->hash != hash) entry->hash = static_cast<uint32_t>(base::MixNext(entry->hash, hash)) | 1;
    ++tree_->matched;
    return;
  }
  auto it = tree_->older.find(key);
  if (it == tree_->older.end()) {
    Entry* entry = Entry::Make(key);
    it = tree_->older.emplace(entry->key(), entry).first;
  }
  Entry* entry = it->second;
  KVD_CHECK(entry->count == 0 || entry->data()[entry->count - 1].revision() < version.revision(),
            "a key's revisions must ascend");
  entry->Push(version);
}

bool KeyIndex::FinishLoad() {
  const bool whole = tree_->matched == tree_->latest.size();
  auto less = [](const Entry* a, const Entry* b) { return a->key() < b->key(); };
  std::vector<Entry*> older;
  older.reserve(tree_->older.size());
  for (auto& [key, entry] : tree_->older) older.push_back(entry);
  std::sort(older.begin(), older.end(), less);
  tree_->older = {};
  tree_->by_revision = {};
  std::vector<Entry*> all;
  all.reserve(tree_->latest.size() + older.size());
  size_t next = 0;
  for (Entry* entry : std::exchange(tree_->latest, {})) {
    while (next < older.size() && less(older[next], entry)) all.push_back(older[next++]);
    if (next < older.size() && older[next]->key() == entry->key()) {
      older[next]->Push(entry->one);
      older[next]->hash = entry->hash;
      Entry::Free(std::exchange(entry, older[next++]));
    }
    all.push_back(entry);
  }
  all.insert(all.end(), older.begin() + static_cast<ptrdiff_t>(next), older.end());
  tree_->Build(all);
  return whole;
}

}  // namespace kvd::storage
