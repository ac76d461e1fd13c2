// A client of an embedded member, or of any cluster of kvd or etcd.
//
// Threads: every function may be called from any thread. Calls block until they have a result, and no longer
// than their timeout. async() has them in a form that does not block. A write to an embedded single member
// that does not sync can outlast its timeout if the file system blocks, unless it has a stop token or a timeout
// below the default.
// Errors: a read goes on at another member when its own is lost. A write does so only if it has certainly had
// no effect; otherwise it fails with Status::outcome_unknown.
// Ownership: the client of a member belongs to it. Watches, mirrors, sessions and claims end with their
// client. Destroy them first: otherwise their leases stay until they expire.
#pragma once

#include <chrono>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "kvd/admin.h"
#include "kvd/async_client.h"
#include "kvd/future.h"
#include "kvd/keys.h"
#include "kvd/lease.h"
#include "kvd/status.h"
#include "kvd/transaction.h"
#include "kvd/watch.h"

namespace kvd {

class KVD_API Client {
 public:
  struct Options {
    std::vector<std::string>
        endpoints;  // "10.0.0.1:2379", "http://10.0.0.1:2379", "https://...", "unix://..."
    // Empty: the cluster has no users, or knows this one by its certificate. Unused while authentication is
    // off.
    std::string user = {};
    std::string password = {};
    // PEM texts: the CAs, and this client's certificate and key. An https:// endpoint always uses TLS, and an
    // http:// one never. The others do if `authority` or a file below is set. Without CAs, those of the
    // system count.
    std::string authority = {};
    std::string certificate = {};
    std::string key = {};
    // The same as paths, instead of the texts.
    std::string ca_file = {};
    std::string certificate_file = {};
    std::string key_file = {};
    // The name that the members' certificates must have, in place of the hosts of the endpoints. It turns TLS on like a CA.
    std::string server_name = {};
    // Is put before each key, lock and election, and removed from the keys of results. Admin and the IDs of leases are not
    // confined.
    std::string prefix = {};
  };
  // Does not wait for a connection: the first call does. Until then the client survives a fork. Errors: kInvalidArgument.
  static Result<std::unique_ptr<Client>> Connect(Options options);
  // Ends the calls that are under way, and waits for their callbacks.
  virtual ~Client() = default;

  // --- The short forms of Write, Read, Erase, WatchRange and LeaderOf. A test double implements these. ---

  // Returns the store's new revision.
  virtual Result<int64_t> Put(std::string_view key, std::string_view value, int64_t lease = 0,
                              const CallOptions& options = {}) = 0;
  // `revision` 0: the latest value. Nothing if the key did not exist then.
  virtual Result<std::optional<KeyValue>> Get(std::string_view key, int64_t revision = 0,
                                              const CallOptions& options = {}) = 0;
  // The keys with a prefix, in their order; `limit` 0: all.
  virtual Result<std::vector<KeyValue>> List(std::string_view prefix, int64_t limit = 0,
                                             const CallOptions& options = {}) = 0;
  // These return the number of deleted keys.
  virtual Result<int64_t> Delete(std::string_view key, const CallOptions& options = {}) = 0;
  virtual Result<int64_t> DeletePrefix(std::string_view prefix, const CallOptions& options = {}) = 0;

  // `from_revision` 0: changes from now on. Otherwise those since that revision, with it.
  virtual Result<std::unique_ptr<Watch>> WatchKey(std::string_view key, int64_t from_revision = 0) = 0;
  virtual Result<std::unique_ptr<Watch>> WatchPrefix(std::string_view prefix, int64_t from_revision = 0) = 0;

  // The value of the present leader; nothing if there is none.
  virtual Result<std::optional<std::string>> Leader(std::string_view election,
                                                    const CallOptions& options = {}) = 0;

  // --- The whole API. In a class that another program derives from Client, these fail with kUnimplemented.
  // ---

  AsyncClient async() const { return AsyncClient(LibraryConnection()); }
  Admin admin() const { return Admin(LibraryConnection()); }

  Result<Page> Read(const KeyRange& keys, const ReadOptions& read = {}, const CallOptions& options = {});
  Result<int64_t> Count(const KeyRange& keys, const CallOptions& options = {});
  // Makes no call yet. `read.limit` is the size of a page, 1000 if it is 0; `options` are for each page. The
  // order is that of the keys: `sort_by` and `count_only` make the pages fail with kInvalidArgument.
  Cursor Scan(const KeyRange& keys, const ReadOptions& read = {}, const CallOptions& options = {});
  Result<Written> Write(std::string_view key, std::string_view value, const WriteOptions& write = {},
                        const CallOptions& options = {});
  Result<Erased> Erase(const KeyRange& keys, const EraseOptions& erase = {}, const CallOptions& options = {});
  Result<TxnResult> Execute(const Txn& txn, const CallOptions& options = {});
  // Runs `body` on this thread and commits its writes. After a conflict it runs `body` again, until the
  // timeout. An error of `body` ends the call without a write. Returns the revision of the commit, or that of
  // the reads if nothing was written.
  Result<int64_t> Transact(const std::function<Status(Attempt& attempt)>& body,
                           const CallOptions& options = {});

  // Returns when the member has the watch. `options` are for this wait only.
  Result<std::unique_ptr<Watcher>> WatchRange(const KeyRange& keys, const WatchOptions& watch = {},
                                              const CallOptions& options = {});
  // Returns when the mirror has all keys.
  Result<std::unique_ptr<Mirror>> OpenMirror(const KeyRange& keys, MirrorOptions mirror = {},
                                             const CallOptions& options = {});

  // A lease that nothing renews. `id` 0: the member chooses one.
  Result<LeaseInfo> GrantLease(std::chrono::seconds ttl, int64_t id = 0, const CallOptions& options = {});
  // Errors of these three: kNotFound if the lease has ended.
  Result<LeaseInfo> RenewLease(int64_t id, const CallOptions& options = {});
  Status RevokeLease(int64_t id, const CallOptions& options = {});
  Result<LeaseInfo> DescribeLease(int64_t id, const CallOptions& options = {});
  Result<std::vector<int64_t>> ListLeases(const CallOptions& options = {});
  // A new lease that is renewed in the background.
  Result<std::unique_ptr<Session>> OpenSession(std::chrono::seconds ttl, const CallOptions& options = {});
  // The same for a lease that exists. Errors: kNotFound.
  Result<std::unique_ptr<Session>> ResumeSession(int64_t id, const CallOptions& options = {});

  // These wait until this program holds the lock, or leads the election. `value` tells others about it, for
  // example its address. Those who wait keep their order, also when a member is lost.
  Result<std::unique_ptr<Claim>> Acquire(std::string_view name, const ClaimOptions& claim = {},
                                         const CallOptions& options = {.timeout = kForever});
  Result<std::unique_ptr<Claim>> Elect(std::string_view election, std::string_view value,
                                       const ClaimOptions& claim = {},
                                       const CallOptions& options = {.timeout = kForever});
  // The key and value of the present leader, or of the holder of a lock.
  Result<std::optional<KeyValue>> LeaderOf(std::string_view election, const CallOptions& options = {});
  Result<std::unique_ptr<Observer>> Observe(std::string_view election, const CallOptions& options = {});

  // Ends all calls, watches, mirrors and renewals of this client; later calls fail with kUnavailable. Leases
  // are left to their TTL. An embedded member goes on.
  void Close();

  // What the whole API runs on. A class that wraps another client returns that client's.
  virtual std::shared_ptr<embed::Connection> LibraryConnection() const { return nullptr; }
};

}  // namespace kvd
