// A peer transport for tests, with its own I/O thread and a handler that records all events.
#pragma once

#include <condition_variable>
#include <functional>
#include <map>
#include <memory>
#include <mutex>
#include <string>
#include <vector>

#include "net/client/http_client.h"
#include "net/io_threads.h"
#include "net/peer/peer_transport.h"
#include "raftpb/raft.pb.h"

namespace kvd::net {

inline constexpr uint64_t kClusterId = 0xabcdef;

class RecordingHandler : public PeerHandler {
 public:
  void OnMessages(std::vector<raftpb::Message>&& messages) override;
  absl::StatusOr<std::unique_ptr<SnapshotSink>> OnSnapshot(raftpb::Message&& message) override;
  void OnUnreachable(uint64_t peer) override;
  void OnPeerStopped(uint64_t peer) override;
  void OnSnapshotSent(uint64_t peer, bool ok) override;
  void OnRemoved(uint64_t by) override;
  bool IsIdRemoved(uint64_t id) override;
  std::string GreetingFor(uint64_t peer) override;
  absl::Status OnGreeting(uint64_t peer, std::string_view text) override;

  // Waits until `done` returns true; it is called with the mutex locked. Returns false after 20 s.
  bool WaitFor(const std::function<bool(RecordingHandler&)>& done);
  int Unreachable(uint64_t peer);  // the number of OnUnreachable calls
  size_t MessageCount();

  std::mutex mutex;
  std::condition_variable changed;
  // All members below are guarded by mutex.
  std::vector<raftpb::Message> messages;
  size_t batches = 0;
  std::map<uint64_t, int> unreachable;
  std::map<uint64_t, int> stopped;
  std::vector<std::pair<uint64_t, bool>> snapshots_sent;
  std::vector<uint64_t> removed_by;
  std::vector<uint64_t> removed_ids;
  std::string greeting;                     // sent with the peer's ID behind it; empty: none
  absl::Status welcome;                     // the result of OnGreeting
  std::map<uint64_t, std::string> greeted;  // the last greeting of each peer
  std::function<absl::StatusOr<std::unique_ptr<SnapshotSink>>(raftpb::Message)> on_snapshot;
};

struct TestPeer {
  explicit TestPeer(uint64_t id, const std::function<void(PeerTransportOptions&)>& adjust = nullptr,
                    uint16_t port = 0);
  ~TestPeer();

  std::string url() const;
  void Send(uint64_t to, std::vector<OutgoingMessage> messages) { transport->Send(to, std::move(messages)); }
  // Waits until the peer has opened both streams. Returns false after 20 s.
  bool WaitForStreams(uint64_t peer);

  uint64_t id;
  uint16_t port = 0;
  bool secure = false;  // the options contain a TLS context
  RecordingHandler handler;
  std::unique_ptr<IoThreads> threads;
  std::unique_ptr<PeerTransport> transport;
};

// Adds each of the two as a peer of the other.
void Join(TestPeer& a, TestPeer& b);
// Polls until `done` returns true. Returns false after 20 s.
bool Eventually(const std::function<bool()>& done);

OutgoingMessage TestMessage(raftpb::MessageType type, uint64_t from, uint64_t to, uint64_t index,
                            std::string data = "");

// A client socket for tests that violate the protocol.
class RawSocket {
 public:
  explicit RawSocket(uint16_t port);
  ~RawSocket();
  // Returns false if the connection was lost.
  bool Send(std::string_view bytes);
  // Reads until the other side closes the connection, at most `max` bytes and 20 s.
  std::string ReadAll(size_t max = 1 << 20);
  // Reads available data. Returns "" at the end of the stream or after 20 s.
  std::string ReadSome();
  // Closes the connection.
  void Reset();
  // Reads until `text` has arrived or the stream has ended.
  std::string ReadUntil(std::string_view text);

 private:
  int fd_;
};

// Does a call and waits for its result. The calling thread runs the event loop.
absl::StatusOr<PeerResponse> HttpCallBlocking(std::string_view base_url, const PeerRequest& request,
                                              HttpCallOptions options);

}  // namespace kvd::net
