// The data that clients of etcd's v2 API have in a cluster. kvd does not serve that API and does not keep its
// data. This class finds out what would be lost.
//
// etcd keeps the v2 store in memory only. Its state is that of a snapshot, followed by the requests in the log.
// The class repeats these requests by the rules of etcd 3.5 (ETCD: server/etcdserver/apply_v2.go,
// server/etcdserver/api/v2store). As for etcd 3.6, an empty directory is data too.
//
// Thread-compatible.
#pragma once

#include <cstdint>
#include <map>
#include <string>
#include <string_view>
#include <vector>

#include "base/clock.h"
#include "raft/types.h"

namespace etcdserverpb {
class Request;
}

namespace kvd::server {

class V2Keys {
 public:
  // The store in the data of a raft snapshot. Empty if `json` is not such a store.
  static V2Keys FromSnapshot(std::string_view json);
  // A store with the result of Paths(). Values and expiry times are not known, so only a deletion without a
  // condition removes such a key.
  static V2Keys FromPaths(const std::vector<std::string>& paths);

  // etcd 3.4 lets a request change the expiry time of a directory. etcd 3.5 refuses this.
  void UseRulesOfEtcd34() { updates_directories_ = true; }

  // Repeats the next entry of the log. The caller leaves out membership changes that etcd has refused. Returns
  // true if the entry has written data of a client.
  bool Apply(const raft::Entry& entry);

  // The keys, empty directories, users and roles that have not expired at `now` (since 1970), sorted:
  // "/1/key", "/1/directory/", "/2/users/name".
  std::vector<std::string> Paths(base::Nanos now) const;

 private:
  struct Node {
    bool is_directory = false;
    std::string value = {};
    uint64_t modified = 0;  // the store's index
    int64_t expires = 0;    // nanoseconds since 1970; 0: never
  };
  using Nodes = std::map<std::string, Node>;

  bool ApplyRequest(const etcdserverpb::Request& request);
  bool Create(const std::string& path, const etcdserverpb::Request& request, bool replaces);
  bool Update(const std::string& path, const etcdserverpb::Request& request);
  void Delete(const std::string& path, const etcdserverpb::Request& request);
  void Expire(int64_t now);
  void RemoveTree(const std::string& path);
  bool HasChildren(const std::string& path) const;

  Nodes nodes_;  // below /1 and /2, by path
  // Counts the changes of the store. Conditions of requests refer to it, and keys of a POST are named by it.
  uint64_t index_ = 0;
  int64_t next_expiry_ = 0;  // no node expires before this time
  bool updates_directories_ = false;
};

}  // namespace kvd::server
