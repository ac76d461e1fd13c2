// A member of a cluster inside this process.
//
// Threads: every function may be called from any thread. Ownership: a member owns its client, and locks its
// data directory until it stops.
#pragma once

#include <chrono>
#include <cstdint>
#include <filesystem>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <stop_token>
#include <string>
#include <type_traits>
#include <vector>

#include "kvd/client.h"
#include "kvd/future.h"
#include "kvd/status.h"

namespace kvd {

// How much history a member keeps at least; it compacts the rest every few minutes. Set one of the two. With
// neither, the history grows until Admin::Compact, or until space is short: then the last History that the store had
// applies. `revisions` also compacts in Start, and before the quota fills. `time` also passes while the store is closed.
struct History {
  int64_t revisions = 0;
  std::chrono::seconds time{0};
};

// The paths of PEM files for an https:// URL of a member.
struct TlsFiles {
  std::string certificate = {};
  std::string key = {};
  std::string ca = {};  // if set, the other side needs a certificate of this CA
};

// The path of a data directory, or none. It tells an empty path that was given, as from an unset variable, from none.
class DataPath : public std::string {
 public:
  DataPath() = default;
  template <typename Path, typename... More,
            typename = std::enable_if_t<std::is_constructible_v<std::string, const Path&, const More&...>>>
  DataPath(const Path& path, const More&... more) : std::string(path, more...), is_given_(true) {}

  bool is_none() const { return empty() && !is_given_; }
  operator std::filesystem::path() const { return static_cast<const std::string&>(*this); }

 private:
  bool is_given_ = false;
};

struct RestoreOptions {
  // Raises the revision by this number and compacts all before, so that no client goes on from what it has
  // cached. 0: not at all. Nothing: above all revisions of earlier restores, by the clock.
  // With `cluster`, it must be the same for all members, and its default is 1,000,000,000. If that cluster was restored since
  // the backup was made, the default repeats the revisions and fencing tokens of that restore: add 1,000,000,000 to its number.
  std::optional<int64_t> bump_revision = {};
  bool skip_hash_check = false;  // for a copy of etcd's database file, which has no hash
};

// The state of an archive that Member::Recover takes. Without a revision or a time, it is the newest one.
struct RecoverOptions {
  std::optional<int64_t> to_revision = {};
  std::string to_time = {};   // RFC 3339, such as "2026-12-17T04:00:30Z"
  std::string timeline = {};  // only if an error asks for one
};

// What a member knows of its leader.
struct LeaderChange {
  uint64_t leader_id = 0;  // 0: none, during an election or without a majority
  bool is_leader = false;
};

class KVD_API Member {
 public:
  // How a member with an empty data directory gets into `cluster`.
  enum class Join {
    kNew,       // it founds the cluster with the others
    kExisting,  // the cluster runs, and Admin::AddMember has announced this member
    kAuto,      // it joins the cluster if that runs, and founds it otherwise
  };

  // A member has no network port unless `peer_url`, `client_url` or `cluster` is set, or `flags` name an
  // address, a member name or a cluster. A flag wins over a field. With "--config-file" the settings are
  // those of the file: `name` to `election_timeout` must be unset then, and the file must not name another
  // directory than `data_dir`.
  struct Options {
    // Not set: in memory, and gone when the member stops. $TMPDIR or /tmp is used where /dev/shm has less than 512 MB.
    // An empty path is an error.
    DataPath data_dir = {};
    // Settings as for the program kvd: "--max-txn-ops=256".
    std::vector<std::string> flags = {};
    // For client(), where the cluster has users. Without a peer certificate, a join needs them too, with the role root.
    std::string user = {};
    std::string password = {};
    // The member has ended by itself, and is to be stopped: it was removed from the cluster (OK), or cannot
    // go on. The calls and watches of client() fail from now on. Runs on a thread of the member and must not
    // call Stop.
    std::function<void(const Status& why)> on_end = nullptr;

    std::string name = {};
    // Where the member listens, and what it tells the others: "http://10.0.0.1:2380". Without a scheme it is
    // https if there is a certificate. The default of `peer_url` is this member's entry in `cluster`.
    std::string peer_url = {};
    std::string client_url = {};                      // empty: other programs cannot use this member
    std::map<std::string, std::string> cluster = {};  // the names and peer URLs of all members
    Join join = Join::kNew;
    std::string cluster_token = {};  // tells clusters with the same addresses apart
    TlsFiles peer_tls = {};
    TlsFiles client_tls = {};
    History history = {};
    bool sync = true;                               // false: the last writes are lost if the machine crashes
    int64_t quota_bytes = 0;                        // of the database; 0: only the disk limits it
    std::chrono::milliseconds election_timeout{0};  // 0: 1 second. Heartbeats are ten times as frequent

    // These end Start, Restore, Recover and FailOver with kDeadlineExceeded and kCancelled. They have no effect afterwards.
    std::chrono::milliseconds start_timeout = kForever;
    std::stop_token stop = {};

    // Any number of processes may open `data_dir`. One runs the member with its own options, the others call it through
    // `data_dir`/shared/socket, and one of them takes over when it ends. Start fails with kFailedPrecondition if the
    // serving process lacks an option of this one for durability, addresses or security. The store keeps the longest
    // `history` of all open processes. A process without one keeps all, until space runs short.
    bool shared = false;
    // Peer URLs of running members that have no `cluster`. Without data, this member joins them. Needs `peer_url`,
    // and their `cluster_token`. A member in memory gets no vote, and a store in memory admits only such members.
    std::vector<std::string> join_urls = {};
    // false: Start does not wait for a majority; see WaitReady. A member without data still waits until it is admitted.
    bool wait = true;
    std::string prefix = {};  // as in Client::Options
    // Gets the first state and each change, within 200 ms. Runs like a callback of client(), perhaps before Start returns.
    // It is about the member, so all processes of a shared store get the same. With authentication it needs `user`.
    std::function<void(const LeaderChange& change)> on_leader = nullptr;
  };

  // A sync of the log has failed, or the data contradict each other. Going on could damage them, so the process
  // ends when `handler` has returned. It runs on any thread, and must not call this library. There is one for the
  // process.
  static void OnFatalError(std::function<void(const std::string& what)> handler);

  // Returns when the member can write, which needs a majority of its cluster. Errors: the text says
  // what to do.
  static Result<std::unique_ptr<Member>> Start(Options options);
  // The same on a new thread, which also runs the callback. One thread can start several members with it.
  static Future<Result<std::unique_ptr<Member>>> StartAsync(Options options);
  // Makes `options.data_dir` from a backup, as `kvutl snapshot restore` does; Start(options) then runs it.
  // The directory must be empty or missing. With `cluster`, each member is restored from the same file. Otherwise one
  // member is restored, and others can join it. It is a copy: at a member's address, it ends beside the original. Returns
  // the revision of the new store. Errors: kDataLoss if the file is damaged. A failure leaves no data behind.
  static Result<int64_t> Restore(const std::string& snapshot, const Options& options,
                                 const RestoreOptions& restore = {});
  // These three make a stopped member the only voter of its cluster; Start(options) then runs it. Call one of them for one
  // member. The others end when they meet it, and join it once their data are set aside. They block, and return the last
  // revision that is kept; later writes are dropped. Errors: kFailedPrecondition while a majority of the cluster responds,
  // also from that Start; kUnavailable while this member runs.
  //
  // After the loss of a majority: the member keeps its own data.
  static Result<int64_t> FailOver(const Options& options);
  // The same for a member that has given way to another side, which must be stopped. Errors: also
  // kFailedPrecondition if the member has not given way.
  static Result<int64_t> TakeBack(const Options& options);
  // `source` is a backup file, or the URL of an archive as in "--backup-to". The old data move to
  // `data_dir`/before-restore-N. Errors: also kFailedPrecondition if they are newer than the archive, and `recover`
  // has no revision or time.
  static Result<int64_t> Recover(const std::string& source, const Options& options,
                                 const RecoverOptions& recover = {});
  virtual ~Member() = default;  // Stop()s

  // A client without a connection. It lives as long as the member; after Stop its calls fail.
  virtual Client& client() = 0;
  // Ends calls and watches with an error, and closes the data directory. Further calls do nothing.
  // In the destructor of a global it may be too late for that: the member then ends with the process.
  virtual void Stop() = 0;

  // --- In a class that another program derives from Member, these are empty or fail with kUnimplemented. ---

  // With the port that the system has chosen for port 0. Empty without a port.
  virtual std::string client_url() const { return {}; }
  virtual std::string peer_url() const { return {}; }
  // Waits until the member can write.
  Status WaitReady(const CallOptions& options = {.timeout = kForever}) { return AwaitMajority(options); }
  // Gives up the leases and locks of client(), removes this member from its cluster, and stops it. With authentication, `user`
  // needs the role root. Errors: kFailedPrecondition for the last voter, and for a shared store.
  Status Leave(const CallOptions& options = {.timeout = std::chrono::minutes(1)}) {
    return LeaveCluster(options);
  }

 private:
  virtual Status AwaitMajority(const CallOptions&) {
    return {Code::kUnimplemented, "not a member of libkvd"};
  }
  virtual Status LeaveCluster(const CallOptions&) { return {Code::kUnimplemented, "not a member of libkvd"}; }
};

}  // namespace kvd
