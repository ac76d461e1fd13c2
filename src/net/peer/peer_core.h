// The state that the classes of one peer transport share: options, peers, open connections, and a periodic
// check of their deadlines.
//
// Thread-safety: comments below say which members belong to the I/O thread.
// Ownership: running operations hold references to it.
#pragma once

#include <atomic>
#include <boost/asio/ip/tcp.hpp>
#include <list>
#include <map>
#include <memory>
#include <set>
#include <string>
#include <unordered_map>
#include <vector>

#include "base/clock.h"
#include "base/mutex.h"
#include "net/client/http_client.h"
#include "net/client/routes.h"
#include "net/http/http_wire.h"
#include "net/io_thread.h"
#include "net/log_limit.h"
#include "net/peer/peer_transport.h"

namespace kvd::net {

class Peer;

inline constexpr std::string_view kGreetingField = "X-Kvd-History";

// A connection that PeerCore checks periodically. For the I/O thread only.
class PeerConnection : public std::enable_shared_from_this<PeerConnection> {
 public:
  virtual ~PeerConnection() = default;
  // Closes the connection; later calls do nothing. `why` is for the log.
  virtual void Close(const absl::Status& why) = 0;
  // Closes the connection if its deadline has passed. Called several times within each timeout.
  virtual void OnTick(base::Nanos now) = 0;
  // True while its client waits for this member's response.
  virtual bool has_running_request() const { return false; }
};

// The memory that the bodies of requests on a group of connections may take together.
class BodyMemory {
 public:
  explicit BodyMemory(size_t limit) : limit_(limit) {}
  // Returns false if the limit is reached.
  bool Reserve(size_t bytes) {
    if (bytes > limit_ - used_) return false;
    used_ += bytes;
    return true;
  }
  void Release(size_t bytes) { used_ -= bytes; }
  size_t limit() const { return limit_; }

 private:
  const size_t limit_;
  size_t used_ = 0;
};

class PeerCore : public std::enable_shared_from_this<PeerCore> {
 public:
  PeerCore(IoThread& io_thread, base::Clock& core_clock, PeerTransportOptions core_options,
           PeerHandler& core_handler);

  // For any thread. Find looks only in `peers`, FindAny also in `remotes`.
  std::shared_ptr<Peer> Find(uint64_t id) const;
  std::shared_ptr<Peer> FindAny(uint64_t id) const;
  void AddRemote(uint64_t id, std::vector<std::string> urls);

  // All functions below are for the I/O thread. False if the transport was stopped: the handler must not be
  // called any more.
  bool running() const { return !stopped; }
  void StartTicking();
  void Track(const std::shared_ptr<PeerConnection>& connection) { connections.insert(connection); }
  void Untrack(PeerConnection* connection) { connections.erase(connection->shared_from_this()); }
  base::Nanos Now() const { return clock.Monotonic(); }
  // Passes messages to the handler. Drops those for other members.
  void Deliver(std::vector<raftpb::Message>&& messages);
  void NotifyUnreachable(uint64_t peer);
  void NotifyPeerStopped(uint64_t peer);
  void NotifyRemoved(uint64_t by);
  void NotifyClusterMismatch(uint64_t by);
  // Adds the header fields that every request to a peer has.
  void AddRequestFields(uint64_t to, HttpFields& fields) const;
  // See PeerHandler::GreetingFor and OnGreeting.
  void AddGreeting(uint64_t to, HttpFields& fields) const;
  absl::Status CheckGreeting(uint64_t from, const HttpFields& fields) const;
  // Compares version and cluster ID of a request with this member's. Returns "" if they are compatible,
  // otherwise the text that etcd sends with status 412.
  std::string_view CheckCompatible(const HttpFields& fields);
  // Adds the sender of a request as a remote if it is unknown and names its URLs (X-PeerURLs).
  void LearnRemote(uint64_t id, const HttpFields& fields);

  // Connections on the peer port are unidentified until they bring a request from a known member. Limits on
  // their number and memory keep others from exhausting the resources that members need. Where the port
  // demands no certificate, anyone can claim to be a member. So the identified ones have limits, too.

  // A connection has brought a request from `sender`. Returns true if that identifies it; the caller then
  // calls Forget when it closes the connection. A member that joins a cluster has no peers yet, and accepts
  // every sender that names its URLs.
  bool Identify(uint64_t sender);
  void Forget(uint64_t sender);
  // Makes room for a new connection on the peer port, by closing an unidentified one if necessary.
  // Returns false if there is none.
  bool MakeRoom();

  IoThread& thread;
  base::Clock& clock;
  const PeerTransportOptions options;
  PeerHandler& handler;
  const std::shared_ptr<Routes> routes;  // not null
  HttpClient client;
  const std::string member_hex;
  const std::string cluster_hex;
  std::map<std::string, PeerTransport::PathHandler> paths;  // not changed after the first ListenPeer

  mutable base::Mutex mutex;
  std::unordered_map<uint64_t, std::shared_ptr<Peer>> peers ABSL_GUARDED_BY(mutex);
  // Members that are not in this member's configuration yet (PeerTransport::AddRemote).
  std::unordered_map<uint64_t, std::shared_ptr<Peer>> remotes ABSL_GUARDED_BY(mutex);
  std::atomic<bool> stop_called{false};

  // For the I/O thread only.
  bool stopped = false;
  std::set<std::shared_ptr<PeerConnection>> connections;
  size_t accepted = 0;                      // open connections that were accepted on the peer port
  std::list<PeerConnection*> unidentified;  // the unidentified ones among them, oldest first
  BodyMemory unidentified_bodies, identified_bodies;
  // Of messages that others can cause as often as they like.
  LogLimit removed_sender_log, snapshot_log;

 private:
  void Tick();
  void ForgetSilentRemotes(base::Nanos now);
  LogLimit misdirected_log_, version_log_, cluster_log_;
  LogLimit remote_log_ ABSL_GUARDED_BY(mutex);
  std::map<uint64_t, size_t> identified_;  // the number of identified connections by their sender
  base::Nanos tick_interval_;
};

}  // namespace kvd::net
