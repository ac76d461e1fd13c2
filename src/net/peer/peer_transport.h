// Sends and receives Raft messages between members, in the protocol of etcd's rafthttp.
//
// Each member sends GET /raft/stream/msgapp and GET /raft/stream/message to each peer. The responses have no
// end: they carry the peer's messages to this member. Messages in the other direction travel in the responses
// to the peer's own requests. POST /raft carries single messages while there is no stream, and POST
// /raft/snapshot carries a database.
//
// The transport does not interpret the messages, except that appends (MsgApp) have their own stream, and
// keep their order also by POST.
//
// Threads: all sockets belong to one I/O thread. PeerHandler and the HTTP handlers are called on it and must
// not block. Every public function may be called from any thread.
// Memory: the queue of each peer is limited in messages and bytes. Each connection holds one message or one
// body.
// Ownership: the handler must outlive the transport, and the I/O thread must run until Stop() has returned.
// No handler is called after that.
#pragma once

#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "absl/functional/any_invocable.h"
#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "base/bytes.h"
#include "base/clock.h"
#include "base/metrics.h"
#include "net/http/http_types.h"
#include "net/listen_policy.h"

namespace raftpb {
class Message;
}

namespace kvd::net {

class HttpClient;
class IoThread;
class Routes;
class TlsContext;

// A log entry to send. It shares its bytes with the log. They are copied once, to the buffer for the socket.
struct OutgoingEntry {
  uint64_t term = 0;
  uint64_t index = 0;
  int32_t type = 0;  // raftpb.EntryType
  base::SharedBytes data;
};

// A message to send, with the fields of raftpb.Message. MsgSnap is sent with SendSnapshot instead.
struct OutgoingMessage {
  int32_t type = 0;  // raftpb.MessageType
  uint64_t to = 0;
  uint64_t from = 0;
  uint64_t term = 0;
  uint64_t log_term = 0;
  uint64_t index = 0;
  uint64_t commit = 0;
  uint64_t vote = 0;
  uint64_t reject_hint = 0;
  bool reject = false;
  std::string context;
  std::vector<OutgoingEntry> entries;
};

// Reads the database of an outgoing snapshot. The transport destroys it when the transfer has ended and no
// Read is running.
class SnapshotSource {
 public:
  // Gets the next bytes, at most as many as requested. An empty string marks the end.
  using ReadDone = absl::AnyInvocable<void(absl::StatusOr<std::string>)>;
  virtual ~SnapshotSource() = default;
  // Called on the I/O thread, so it must read the data on another thread. It calls `done` once, from any
  // thread. There is one Read at a time.
  virtual void Read(size_t max_bytes, ReadDone done) = 0;
};

// Stores the database of an incoming snapshot. The transport destroys it when no call is running. If that
// happens without a call of Finish, the transfer has failed, and the sink must discard the data.
class SnapshotSink {
 public:
  using WriteDone = absl::AnyInvocable<void(absl::Status)>;
  virtual ~SnapshotSink() = default;
  // Called on the I/O thread and must not block. It calls `done` once, from any thread; only then are the
  // next bytes received. An error ends the transfer with status 500 and the error's text. There is one Write
  // at a time.
  virtual void Write(std::string bytes, WriteDone done) = 0;
  // The database is complete. The sink makes it durable, passes the MsgSnap to Raft, and then calls `done`.
  // The sender gets status 204 if there was no error.
  virtual void Finish(WriteDone done) = 0;
};

// Receives the events of the transport, on the I/O thread. Its functions must not block.
class PeerHandler {
 public:
  virtual ~PeerHandler() = default;
  // All messages that were decoded from one read of a stream, in their order. Never empty, and never a
  // MsgSnap.
  virtual void OnMessages(std::vector<raftpb::Message>&& messages) = 0;
  // If false, POST /raft gets status 503, so that the sender does not count this member as active.
  virtual bool TakesMessages() { return true; }
  // A peer begins to send a snapshot. An error refuses it with status 500.
  virtual absl::StatusOr<std::unique_ptr<SnapshotSink>> OnSnapshot(raftpb::Message&& message) = 0;
  // Messages to the peer were dropped, or may have been lost with a connection.
  virtual void OnUnreachable(uint64_t peer) = 0;
  // The peer's machine refuses connections, and the peer has no stream from this member: its process has ended.
  // Called again with each refusal.
  virtual void OnPeerStopped(uint64_t) {}
  // Called once for each SendSnapshot.
  virtual void OnSnapshotSent(uint64_t peer, bool ok) = 0;
  // The peer `by` has answered that this member was removed from the cluster. Called again with each such
  // answer, and never for a remote.
  virtual void OnRemoved(uint64_t by) = 0;
  // The peer has answered that it belongs to another cluster. May be called repeatedly.
  virtual void OnClusterMismatch(uint64_t) {}
  // A text for the header X-Kvd-History of requests to `peer` and of responses to its streams; empty: none.
  virtual std::string GreetingFor(uint64_t /*peer*/) { return {}; }
  // Gets that header of the peer, or an empty text, before any of its messages. An error refuses the stream, message
  // or snapshot: kUnavailable with status 503, others with 412.
  virtual absl::Status OnGreeting(uint64_t /*peer*/, std::string_view /*greeting*/) {
    return absl::OkStatus();
  }
  // True if this member was removed from the cluster. Its requests get status 410 (streams) or 403 (POST).
  virtual bool IsIdRemoved(uint64_t id) = 0;
};

struct PeerTransportOptions {
  uint64_t member_id = 0;
  uint64_t cluster_id = 0;
  std::string server_version;                 // X-Server-Version, for example "3.7.1"
  std::string min_cluster_version = "3.0.0";  // X-Min-Cluster-Version
  std::vector<std::string> peer_urls;         // this member's own, for X-PeerURLs
  std::shared_ptr<const TlsContext> tls;      // needed to connect to https URLs
  // If a peer's certificate names hosts, the peer must connect from the address of one of them.
  bool check_client_address = true;
  ListenPolicy listen;
  std::shared_ptr<Routes> routes;  // null: connect directly

  base::Nanos dial_timeout = std::chrono::seconds(2);  // as for Dial::Start
  // A connection is closed if nothing arrives on a stream, or a request is incomplete, for this time.
  base::Nanos read_timeout = std::chrono::seconds(5);
  // A connection is closed if a write makes no progress for this time.
  base::Nanos write_timeout = std::chrono::seconds(5);
  // Idle streams carry a heartbeat at this interval. It must be well below the peer's read timeout.
  base::Nanos heartbeat_interval = std::chrono::milliseconds(1667);
  base::Nanos reconnect_backoff = std::chrono::milliseconds(100);
  base::Nanos probe_interval = std::chrono::seconds(5);
  // How long the receiver of a snapshot may take to answer after the last byte. It builds its database in
  // this time, so large snapshots get another second for each `snapshot_bytes_per_second`.
  base::Nanos snapshot_answer_timeout = std::chrono::minutes(5);
  uint64_t snapshot_bytes_per_second = uint64_t{4} << 20;

  size_t max_queued_messages = 4096;           // per peer and stream
  size_t max_queued_bytes = size_t{64} << 20;  // per peer and stream; a single message may be larger
  size_t max_message_bytes = size_t{256} << 20;
  size_t max_body_bytes = size_t{8} << 20;  // of requests to the registered handlers
  // Open connections on the peer port. A new connection beyond the limit closes an old unidentified one:
  // one that has brought no request from a known member.
  size_t max_connections = 1024;
  // The total size of request bodies on unidentified connections, and on the others. The second one must have
  // room for the largest log entry: a member that joins gets entries as bodies until it knows its peers.
  size_t max_unidentified_bytes = size_t{64} << 20;
  size_t max_identified_bytes = size_t{64} << 20;
  // A remote (AddRemote) is removed if it sends no request for this time.
  base::Nanos remote_lifetime = std::chrono::minutes(1);
};

// Counters of one peer since it was added. Bytes are those of messages, without HTTP's overhead.
struct PeerCounters {
  uint64_t sent_bytes = 0;
  uint64_t received_bytes = 0;
  uint64_t sent_failures = 0;  // messages that were dropped or lost
  uint64_t received_failures = 0;
  uint64_t disconnects = 0;  // how often the peer has become unreachable
  struct Snapshots {
    uint64_t succeeded = 0;
    uint64_t failed = 0;
    uint64_t under_way = 0;  // current value
    base::HistogramValues seconds;
  };
  Snapshots snapshots_sent;
  Snapshots snapshots_received;
  base::HistogramValues round_trips;  // in seconds, of all successful probes
  uint64_t queued_messages = 0;       // current value
  uint64_t queued_bytes = 0;          // current value
  base::Nanos round_trip{0};          // of the latest successful probe; 0 before the first
  base::Nanos clock_difference{0};    // the peer's wall clock minus this member's, from the latest probe
  bool stream_msgapp = false;         // the peer has opened this stream
  bool stream_message = false;        // the peer has opened this stream
  bool own_stream = false;            // this member has opened a stream at the peer's URL
  std::string tls_error;              // why a new TLS connection to the peer is refused; empty if it is not
};

class PeerTransport {
 public:
  using Respond = absl::AnyInvocable<void(PeerResponse)>;
  // Handles a request. It must call Respond once, from any thread.
  using PathHandler = absl::AnyInvocable<void(PeerRequest, Respond)>;

  PeerTransport(IoThread& thread, base::Clock& clock, PeerTransportOptions options, PeerHandler& handler);
  ~PeerTransport();  // Stop()s

  // Registers a handler for a path on the peer port. A path that ends in '/' also matches everything below
  // it. To be called before ListenPeer. Every response gets the header X-Etcd-Cluster-ID.
  void Handle(std::string path, PathHandler handler);
  // Listens on another address and returns the port. Port 0 selects a free one. A null `tls` means plaintext.
  // Errors: kUnavailable (the address is in use or does not exist), kInvalidArgument.
  absl::StatusOr<uint16_t> ListenPeer(std::string_view host, uint16_t port,
                                      std::shared_ptr<const TlsContext> tls = nullptr);
  // Listens on a Unix domain socket, and replaces an existing file at `path`.
  absl::Status ListenUnix(const std::string& path, std::shared_ptr<const TlsContext> tls = nullptr);
  // Serves the addresses that were bound so far. Until then their connections wait in the backlog. To be called on the
  // thread that has bound them.
  void Accept();

  // Connects to a peer. The URLs are tried in turn. Does nothing if the peer was added before.
  void AddPeer(uint64_t id, std::vector<std::string> urls);
  // Adds a remote: a member that is not in this member's configuration yet, but that it must answer. It gets
  // messages by POST only. AddPeer replaces it. The transport adds a few remotes itself, for requests from
  // unknown members that name their URLs (X-PeerURLs).
  void AddRemote(uint64_t id, std::vector<std::string> urls);
  void UpdatePeer(uint64_t id, std::vector<std::string> urls);
  void RemovePeer(uint64_t id);

  // Queues messages, and never blocks. The order is preserved among appends and among other messages. If the
  // queue is full, messages are dropped and OnUnreachable is called. Messages to an unknown peer are dropped.
  // An append that goes back in the log drops the large ones that wait behind its position.
  void Send(uint64_t peer, std::vector<OutgoingMessage>&& messages);
  // Sends a MsgSnap and its database of `size_bytes` bytes. OnSnapshotSent then reports the result, also for
  // an unknown peer.
  void SendSnapshot(uint64_t peer, const raftpb::Message& message, std::unique_ptr<SnapshotSource> source,
                    uint64_t size_bytes);

  // The monotonic time at which the peer became reachable, or nullopt if it is unreachable.
  std::optional<base::Nanos> ActiveSince(uint64_t id) const;
  std::optional<PeerCounters> Counters(uint64_t id) const;
  // Whether this is the one of its URLs at which a peer is reached now.
  bool IsUrlInUse(std::string_view url) const;

  // A client on the same I/O thread, for other requests to members (/members, /leases, ...).
  HttpClient& http_client();

  // Closes all connections. When it returns, no handler is running. Further calls do nothing. Must not be
  // called on the I/O thread.
  void Stop();

 private:
  struct Impl;
  std::shared_ptr<Impl> impl_;
};

}  // namespace kvd::net
