// Transactions, in two forms:
//
//   Txn, for Client::Execute           conditions and operations in one request, as in etcd's API
//   Attempt, for Client::Transact      a function that reads and writes, and runs again after a conflict
//
// Threads: all types but Attempt are values. An Attempt belongs to the function that gets it.
#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <variant>
#include <vector>

#include "kvd/keys.h"
#include "kvd/status.h"

namespace kvd {

enum class Is { kEqual, kNotEqual, kLess, kGreater };

// Holds if it holds for every key of the range. The numbers of a missing key are 0. No comparison of the
// value of a missing key holds.
struct KVD_API Compare {
  enum class Target { kValue, kVersion, kCreateRevision, kModRevision, kLease };

  static Compare Value(KeyRange range, Is is, std::string bytes);
  static Compare Version(KeyRange range, Is is, int64_t version);
  static Compare CreateRevision(KeyRange range, Is is, int64_t revision);
  static Compare ModRevision(KeyRange range, Is is, int64_t revision);
  static Compare LeaseId(KeyRange range, Is is, int64_t lease);
  Compare(KeyRange range, Target what, Is is, int64_t operand, std::string bytes = {});

  KeyRange keys;
  Target target;
  Is relation;
  int64_t number;     // for all targets but kValue
  std::string value;  // for kValue
};

struct Txn;

struct KVD_API Op {
  struct Reading {
    KeyRange keys;
    ReadOptions options;
  };
  struct Writing {
    std::string key;
    std::string value;
    WriteOptions options;
  };
  struct Erasing {
    KeyRange keys;
    EraseOptions options;
  };
  using Request = std::variant<Reading, Writing, Erasing, std::shared_ptr<const Txn>>;

  static Op Read(KeyRange keys, const ReadOptions& options = {});
  static Op Write(std::string key, std::string value, const WriteOptions& options = {});
  static Op Erase(KeyRange keys, const EraseOptions& options = {});
  static Op Nested(Txn txn);
  explicit Op(Request what) : request(std::move(what)) {}

  Request request;
};

// If all conditions hold, the operations of `then` are done, and otherwise those of `otherwise`. All writes
// get one revision. A key can be written once. Nested conditions see the state before the whole transaction.
struct Txn {
  std::vector<Compare> conditions = {};
  std::vector<Op> then = {};
  std::vector<Op> otherwise = {};
};

struct OpResult;

struct TxnResult {
  bool conditions_held = false;
  int64_t revision = 0;
  std::vector<OpResult> results;  // one for each operation that was done
};

// Has the result of the operation's kind, and null for the others.
struct OpResult {
  const Page* page() const { return std::get_if<Page>(&response); }
  const Written* written() const { return std::get_if<Written>(&response); }
  const Erased* erased() const { return std::get_if<Erased>(&response); }
  const TxnResult* nested() const { return std::get_if<TxnResult>(&response); }

  std::variant<Page, Written, Erased, TxnResult> response;
};

// One run of the function of Client::Transact. Reads see one revision, and the writes of this attempt. Writes
// are collected, and committed only if nothing that was read has changed. Nothing is committed after a failed
// read. The member limits the keys that are read, and those that are written: to 128 each by default.
class KVD_API Attempt {
 public:
  virtual ~Attempt() = default;
  // A key that this attempt has put has only its key, value and lease.
  virtual Result<std::optional<KeyValue>> Get(std::string_view key) = 0;
  // A key that another client adds to the prefix is a conflict too.
  virtual Result<std::vector<KeyValue>> List(std::string_view prefix) = 0;
  virtual void Put(std::string_view key, std::string_view value, int64_t lease = 0) = 0;
  virtual void Delete(std::string_view key) = 0;
};

}  // namespace kvd
