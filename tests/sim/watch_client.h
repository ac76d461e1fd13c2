// A client with one watch. When it loses its member, it continues the watch on another one. Each response is
// checked (watch_checker.h), and failures are reported as "watch".
#pragma once

#include <deque>
#include <memory>
#include <string>
#include <vector>

#include "etcdserverpb/rpc.pb.h"
#include "server/watch/watch_stream.h"
#include "sim_cluster.h"
#include "truth.h"
#include "verdict.h"
#include "watch_checker.h"

namespace kvd::sim {

class WatchClient {
 public:
  struct Options {
    std::string key;
    std::string range_end;
    bool prev_kv = false;
    bool fragment = false;
    bool progress = false;
    int64_t start_ahead = 0;    // starts so many revisions in the future
    base::Nanos read_pause{0};  // time that the client needs to read a message
    size_t resume_at_half = 0;  // the stream is writable again below so many queued bytes
  };
  WatchClient(SimCluster& cluster, const Truth& truth, Verdict& verdict, Options options);

  bool running() const { return stream_ != nullptr; }
  size_t member() const { return member_; }
  void Start(size_t member);
  // Drops the stream. Must come before the member's process ends.
  void Stop();
  void RequestProgress();
  // Sets read_pause to 0.
  void ReadWithoutPause() { options_.read_pause = base::Nanos(0); }
  // Whether all events of this watch up to `revision` have been delivered.
  bool CaughtUp(int64_t revision) const { return checker_.CaughtUp(revision); }
  std::string Describe() const;
  uint64_t events() const { return checker_.events(); }

 private:
  class Sink;
  void Reconnect();
  void OnMessage(uint64_t generation, const std::string& bytes);
  void Fail(const std::string& what);

  SimCluster& cluster_;
  const Truth& truth_;
  Verdict& verdict_;
  Options options_;
  size_t member_ = 0;
  uint64_t generation_ = 0;
  WatchChecker checker_;
  std::shared_ptr<Sink> sink_;
  std::unique_ptr<server::WatchStream> stream_;
};

}  // namespace kvd::sim
