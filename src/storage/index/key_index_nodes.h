// The nodes of the key index's B+ tree. Used by key_index.cc only.
//
// Thread-safety: thread-compatible. Ownership: leaves own their entries; Entry::Free frees one.
#pragma once

#include <algorithm>
#include <bit>
#include <cstdint>
#include <cstdlib>
#include <cstring>
#include <new>
#include <string>
#include <string_view>
#include <utility>

#include "absl/hash/hash.h"
#include "absl/types/span.h"
#include "base/check.h"
#include "storage/index/key_index.h"

namespace kvd::storage::key_index_internal {

inline constexpr int kFanout = 64;      // entries or children of a node: as many as Leaf::live has bits
inline constexpr int kLoadFanout = 56;  // of a node that FinishLoad builds, to leave room for insertions
inline constexpr int kMaxHeight = 16;

// In etcd's file, a record also has its revision as a key, and an element in its page.
inline int64_t StoredBytes(std::string_view key, const KeyVersion& version) {
  return 17 + 16 + (version.tombstone ? std::ssize(key) + 3 : int64_t{version.record_bytes});
}

// A key and its versions. A single version lies in the entry, several in an array. The key's bytes follow the
// entry in memory.
struct Entry {
  struct Array {
    KeyVersion* versions;
    int64_t replaced_bytes;  // StoredBytes of all but the newest
  };
  union {
    KeyVersion one;
    Array many;
  };
  uint32_t count = 0;
  uint32_t capacity = 1;
  uint32_t key_size = 0;
  uint32_t hash = kNotHashed;  // of the newest version's record, if the key is live

  Entry() : one() {}

  static Entry* Make(std::string_view key) {
    void* memory = std::malloc(sizeof(Entry) + key.size());
    KVD_CHECK(memory != nullptr, "out of memory");
    Entry* entry = new (memory) Entry;
    entry->key_size = static_cast<uint32_t>(key.size());
    if (!key.empty()) std::memcpy(reinterpret_cast<char*>(entry + 1), key.data(), key.size());
    return entry;
  }
  static void Free(Entry* entry) {
    if (entry->capacity > 1) delete[] entry->many.versions;
    std::free(entry);
  }

  std::string_view key() const { return {reinterpret_cast<const char*>(this + 1), key_size}; }
  const KeyVersion* data() const { return capacity > 1 ? many.versions : &one; }
  KeyVersion* data() { return capacity > 1 ? many.versions : &one; }
  absl::Span<const KeyVersion> versions() const { return {data(), count}; }
  bool live() const { return count > 0 && !data()[count - 1].tombstone; }
  LiveSum sum() const {
    if (count == 0) return {};
    const KeyVersion& newest = data()[count - 1];
    const int64_t replaced = capacity > 1 ? many.replaced_bytes : 0;
    return newest.tombstone ? LiveSum{0, 0, replaced + StoredBytes(key(), newest)}
                            : LiveSum{1, newest.listed_bytes(), replaced};
  }
  size_t bytes() const {
    return sizeof(Entry) + key_size + 8 + (capacity > 1 ? capacity * sizeof(KeyVersion) + 8 : 0);
  }

  void Reserve(uint32_t wanted) {
    if (wanted == capacity) return;
    KeyVersion keep;
    if (wanted <= 1) {
      if (count > 0) keep = many.versions[0];
      delete[] many.versions;
      one = keep;
    } else {
      auto* bigger = new KeyVersion[wanted];
      std::copy_n(data(), count, bigger);
      if (capacity > 1) delete[] many.versions;
      many = Array{bigger, capacity > 1 ? many.replaced_bytes : 0};
    }
    capacity = wanted;
  }
  // Most of the index is in short arrays. They grow by one size class of the allocator, of which there are four for
  // each power of two. Long ones grow faster, because the index is locked while they are copied.
  uint32_t NextCapacity() const {
    const uint32_t step = std::max<uint32_t>(2, std::bit_floor(capacity) / (capacity < 1024 ? 4 : 2));
    return (capacity / step + 1) * step;
  }
  void Push(const KeyVersion& version) {
    if (count == capacity) Reserve(NextCapacity());
    if (count > 0) {
      many.versions[count - 1].replaced = true;
      many.replaced_bytes += StoredBytes(key(), many.versions[count - 1]);
    }
    data()[count++] = version;
  }
  // Frees memory after versions were removed.
  void Shrink() {
    if (capacity > 1 && count <= capacity / 4) Reserve(std::max<uint32_t>(count, 1));
  }

  // The last revision that has created or deleted the key.
  int64_t Turned() const {
    const KeyVersion* v = data() + count - 1;
    while (v != data() && v[-1].tombstone == v->tombstone) --v;
    return v->mod_main;
  }
  bool ExistsAt(int64_t revision) const {
    const KeyVersion* v = At(revision);
    return v != nullptr && !v->tombstone;
  }
  // The newest version with mod_main <= revision, or null.
  const KeyVersion* At(int64_t revision) const {
    if (count == 0) return nullptr;
    const KeyVersion* v = data();
    // Most calls want the newest version. They read only the end of a long array.
    if (v[count - 1].mod_main <= revision) return &v[count - 1];
    if (v[0].mod_main > revision) return nullptr;
    const KeyVersion* it = std::upper_bound(v, v + count, revision,
                                            [](int64_t r, const KeyVersion& x) { return r < x.mod_main; });
    return it - 1;
  }
};

static_assert(sizeof(Entry) == 48);

struct Node {
  const bool leaf;
  int n = 0;
  explicit Node(bool is_leaf) : leaf(is_leaf) {}
};

// A mask of the bits below bit `i`.
inline uint64_t MaskBelow(int i) {
  return i >= 64 ? ~uint64_t{0} : (uint64_t{1} << i) - 1;
}

inline void InsertBit(uint64_t& mask, int i, bool bit) {
  uint64_t low = mask & MaskBelow(i);
  uint64_t high = i >= 63 ? 0 : (mask & ~MaskBelow(i)) << 1;
  mask = low | high | (static_cast<uint64_t>(bit) << i);
}
inline void EraseBit(uint64_t& mask, int i) {
  uint64_t high = i >= 63 ? 0 : (mask >> 1) & ~MaskBelow(i);
  mask = (mask & MaskBelow(i)) | high;
}

inline uint8_t FingerprintOf(std::string_view key) {
  return static_cast<uint8_t>(absl::HashOf(key));
}

struct Leaf : Node {
  Leaf() : Node(true) {}
  uint64_t live = 0;  // bit i: entries[i]->live()
  // Of the keys. A binary search reads six entries, and each is a cache miss. Find mostly reads one.
  uint8_t fingerprints[kFanout];
  Entry* entries[kFanout];

  // The first position from `from` on that has this fingerprint, or -1.
  int NextCandidate(uint8_t fingerprint, int from = 0) const {
    const void* match = std::memchr(fingerprints + from, fingerprint, static_cast<size_t>(n - from));
    return match == nullptr ? -1 : static_cast<int>(static_cast<const uint8_t*>(match) - fingerprints);
  }
  // The position of the key, or -1.
  int Find(std::string_view key) const {
    const uint8_t wanted = FingerprintOf(key);
    int at = NextCandidate(wanted);
    while (at >= 0 && entries[at]->key() != key) at = NextCandidate(wanted, at + 1);
    return at;
  }
  int LowerBound(std::string_view key) const {
    return static_cast<int>(
        std::lower_bound(entries, entries + n, key,
                         [](const Entry* e, std::string_view k) { return e->key() < k; }) -
        entries);
  }
  void Insert(int at, Entry* entry) {
    std::copy_backward(entries + at, entries + n, entries + n + 1);
    std::copy_backward(fingerprints + at, fingerprints + n, fingerprints + n + 1);
    entries[at] = entry;
    fingerprints[at] = FingerprintOf(entry->key());
    InsertBit(live, at, entry->live());
    ++n;
  }
  void Erase(int at) {
    std::copy(entries + at + 1, entries + n, entries + at);
    std::copy(fingerprints + at + 1, fingerprints + n, fingerprints + at);
    EraseBit(live, at);
    --n;
  }
  // Moves the entries from `at` on to a new leaf, which the caller owns.
  Leaf* SplitOff(int at) {
    auto* right = new Leaf;
    right->n = n - at;
    std::copy(entries + at, entries + n, right->entries);
    std::copy(fingerprints + at, fingerprints + n, right->fingerprints);
    right->live = at >= 64 ? 0 : live >> at;
    n = at;
    live &= MaskBelow(at);
    return right;
  }
};

struct Inner : Node {
  Inner() : Node(false) {}
  LiveSum below[kFanout];   // sums over the subtree of children[i]
  int64_t turned[kFanout];  // no key of that subtree was created or deleted after this revision
  Node* children[kFanout];
  std::string
      keys[kFanout];  // for i > 0: keys[i] <= all keys of children[i], and > all keys of children[i - 1]

  int ChildFor(std::string_view key) const {
    return static_cast<int>(std::upper_bound(keys + 1, keys + n, key,
                                             [](std::string_view k, const std::string& s) { return k < s; }) -
                            keys) -
           1;
  }
  void InsertChild(int at, std::string key, Node* child, const LiveSum& sum, int64_t child_turned) {
    for (int i = n; i > at; --i) {
      keys[i] = std::move(keys[i - 1]);
      children[i] = children[i - 1];
      below[i] = below[i - 1];
      turned[i] = turned[i - 1];
    }
    keys[at] = std::move(key);
    children[at] = child;
    below[at] = sum;
    turned[at] = child_turned;
    ++n;
  }
  void EraseChild(int at) {
    for (int i = at; i + 1 < n; ++i) {
      keys[i] = std::move(keys[i + 1]);
      children[i] = children[i + 1];
      below[i] = below[i + 1];
      turned[i] = turned[i + 1];
    }
    --n;
    keys[n].clear();
  }
};

// Sums over the first `n` entries.
inline LiveSum SumOf(const Leaf* leaf, int n) {
  LiveSum sum;
  for (int i = 0; i < n; ++i) sum += leaf->entries[i]->sum();
  return sum;
}

inline LiveSum SumOf(const Node* node) {
  if (node->leaf) return SumOf(static_cast<const Leaf*>(node), node->n);
  const auto* inner = static_cast<const Inner*>(node);
  LiveSum sum;
  for (int i = 0; i < inner->n; ++i) sum += inner->below[i];
  return sum;
}

// For Inner::turned. Reads each entry of a leaf.
inline int64_t TurnedOf(const Node* node) {
  int64_t last = 0;
  for (int i = 0; i < node->n; ++i) {
    last = std::max(last, node->leaf ? static_cast<const Leaf*>(node)->entries[i]->Turned()
                                     : static_cast<const Inner*>(node)->turned[i]);
  }
  return last;
}

}  // namespace kvd::storage::key_index_internal
