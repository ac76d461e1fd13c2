// The calls of kvd::Client in a form that does not block. kvd/client.h describes each of them. Calls that are
// under way at the same time may take effect in any order.
//
// Threads: every function may be called from any thread. Ownership: an AsyncClient is a handle that is cheap
// to copy. Its calls fail once its client has stopped. Arguments are copied before a function returns.
#pragma once

#include <chrono>
#include <cstdint>
#include <memory>
#include <optional>
#include <string_view>
#include <vector>

#include "kvd/future.h"
#include "kvd/keys.h"
#include "kvd/lease.h"
#include "kvd/status.h"
#include "kvd/transaction.h"
#include "kvd/watch.h"

namespace kvd {
namespace embed {
class Connection;
}

// Reports the leader of an election: the present one first, then each change of the leader or of its value.
// Nothing: there is no leader.
using Observer = Feed<std::optional<KeyValue>>;

class KVD_API AsyncClient {
 public:
  explicit AsyncClient(std::shared_ptr<embed::Connection> connection);

  Future<Result<int64_t>> Put(std::string_view key, std::string_view value, int64_t lease = 0,
                              const CallOptions& options = {}) const;
  Future<Result<std::optional<KeyValue>>> Get(std::string_view key, int64_t revision = 0,
                                              const CallOptions& options = {}) const;
  Future<Result<Page>> Read(const KeyRange& keys, const ReadOptions& read = {},
                            const CallOptions& options = {}) const;
  Future<Result<int64_t>> Count(const KeyRange& keys, const CallOptions& options = {}) const;
  Cursor Scan(const KeyRange& keys, const ReadOptions& read = {}, const CallOptions& options = {}) const;
  Future<Result<Written>> Write(std::string_view key, std::string_view value, const WriteOptions& write = {},
                                const CallOptions& options = {}) const;
  Future<Result<Erased>> Erase(const KeyRange& keys, const EraseOptions& erase = {},
                               const CallOptions& options = {}) const;
  Future<Result<TxnResult>> Execute(const Txn& txn, const CallOptions& options = {}) const;

  Future<Result<std::unique_ptr<Watcher>>> WatchRange(const KeyRange& keys, const WatchOptions& watch = {},
                                                      const CallOptions& options = {}) const;
  Future<Result<std::unique_ptr<Mirror>>> OpenMirror(const KeyRange& keys, MirrorOptions mirror = {},
                                                     const CallOptions& options = {}) const;

  Future<Result<LeaseInfo>> GrantLease(std::chrono::seconds ttl, int64_t id = 0,
                                       const CallOptions& options = {}) const;
  Future<Result<LeaseInfo>> RenewLease(int64_t id, const CallOptions& options = {}) const;
  Future<Status> RevokeLease(int64_t id, const CallOptions& options = {}) const;
  Future<Result<LeaseInfo>> DescribeLease(int64_t id, const CallOptions& options = {}) const;
  Future<Result<std::vector<int64_t>>> ListLeases(const CallOptions& options = {}) const;
  Future<Result<std::unique_ptr<Session>>> OpenSession(std::chrono::seconds ttl,
                                                       const CallOptions& options = {}) const;
  // If the future is dropped, the lease stays.
  Future<Result<std::unique_ptr<Session>>> ResumeSession(int64_t id, const CallOptions& options = {}) const;

  Future<Result<std::unique_ptr<Claim>>> Acquire(std::string_view name, const ClaimOptions& claim = {},
                                                 const CallOptions& options = {.timeout = kForever}) const;
  Future<Result<std::unique_ptr<Claim>>> Elect(std::string_view election, std::string_view value,
                                               const ClaimOptions& claim = {},
                                               const CallOptions& options = {.timeout = kForever}) const;
  Future<Result<std::optional<KeyValue>>> LeaderOf(std::string_view election,
                                                   const CallOptions& options = {}) const;
  Future<Result<std::unique_ptr<Observer>>> Observe(std::string_view election,
                                                    const CallOptions& options = {}) const;

 private:
  std::shared_ptr<embed::Connection> connection_;
};

}  // namespace kvd
