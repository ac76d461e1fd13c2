// Another member of the cluster: the messages that wait to be sent to it, its streams, and whether it is
// reachable.
//
// Thread-safety: Send, Take, the getters and UpdateUrls may be called from any thread, the others only on the
// I/O thread.
#pragma once

#include <array>
#include <atomic>
#include <deque>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "base/metrics.h"
#include "base/mutex.h"
#include "net/io_thread.h"
#include "net/peer/handshake_probe.h"
#include "net/peer/message_codec.h"
#include "net/peer/peer_core.h"

namespace kvd::net {

class StreamReader;
class StreamWriter;

class Peer : public std::enable_shared_from_this<Peer>, private WorkNode {
 public:
  // `remote`: the member is not in this member's configuration yet (PeerTransport::AddRemote). It gets
  // messages by POST only, without streams and probes.
  Peer(std::shared_ptr<PeerCore> core, uint64_t id, std::vector<std::string> urls, bool remote);
  ~Peer();

  uint64_t id() const { return id_; }
  const std::string& hex_id() const { return hex_id_; }
  bool remote() const { return remote_; }
  // Who has chosen the peer's URLs.
  NameOrigin origin() const { return remote_ ? NameOrigin::kRequest : NameOrigin::kSettings; }

  // Queues the messages. If there are only a few and the stream is idle, the calling thread writes them
  // itself (StreamWriter::TrySend).
  void Send(std::vector<OutgoingMessage>&& messages);
  void UpdateUrls(std::vector<std::string> urls);
  // The URL to use. UrlFailed selects the next one, unless another caller has already done so.
  std::string Url() const;
  void UrlFailed(std::string_view failed);
  std::optional<base::Nanos> ActiveSince() const;
  PeerCounters Counters() const;

  // Connects to the peer to read its messages.
  void Start();
  // Closes the streams and drops the queued messages.
  void Stop();
  bool stopped() const { return stopped_; }

  void Attach(StreamKind kind, const std::shared_ptr<StreamWriter>& writer);
  // `unsent`: the writer had messages that it did not write completely. `is_orderly`: the queued messages are posted
  // instead of dropped.
  void Detach(StreamKind kind, StreamWriter* writer, bool unsent, bool is_orderly);
  // Removes the next messages for a stream from their queue: about `max_bytes`, and at least one if the queue
  // is not empty. Sets *more if messages are left.
  std::vector<OutgoingMessage> Take(StreamKind kind, size_t max_bytes, bool* more);

  // Streams and requests report success with Activate and failure with Deactivate.
  void Activate();
  void Deactivate(std::string_view action, const absl::Status& why);
  // Whether the stream that this member opens at the peer is established.
  void SetOwnStream(StreamKind kind, bool is_open);
  // The peer has answered that this member was removed from the cluster.
  void OnSaysRemoved();
  // Nothing listens at one of the peer's URLs.
  void OnConnectionRefused();
  void CountSent(size_t bytes) { sent_bytes_ += bytes; }
  void CountReceived(size_t bytes) { received_bytes_ += bytes; }
  void CountReceiveFailure() { ++receive_failures_; }
  // Transfers of snapshots in one direction.
  class Transfers {
   public:
    void Begin() { under_way_.Add(1); }
    void End(bool ok, base::Nanos took) {
      under_way_.Add(-1);
      (ok ? succeeded_ : failed_).Add();
      if (ok) seconds_.Observe(took);
    }
    PeerCounters::Snapshots Values() const {
      return {succeeded_.value(), failed_.value(), static_cast<uint64_t>(under_way_.value()),
              seconds_.Values()};
    }

   private:
    base::Counter succeeded_, failed_;
    base::Gauge under_way_;
    base::Histogram seconds_{base::ExponentialBounds(0.1, 2, 10)};
  };
  Transfers& snapshots_sent() { return snapshots_sent_; }
  Transfers& snapshots_received() { return snapshots_received_; }
  void ProbeIfDue(base::Nanos now);
  // The peer has sent a request.
  void OnRequest() { last_request_ = core_->Now(); }
  base::Nanos last_request() const { return last_request_; }

 private:
  // The queues: one for each kind of stream, and two for messages that are sent by POST. The peer rejects an
  // append that overtakes another, and the leader then sends both again. So appends are posted one at a time.
  static constexpr size_t kLanes = 4;
  static constexpr size_t kPipeline = 2;
  static constexpr size_t kPostedAppends = 3;
  static size_t LaneOf(StreamKind kind) { return kind == StreamKind::kMsgApp ? 0 : 1; }
  struct Lane {
    std::deque<OutgoingMessage> queue;
    size_t bytes = 0;
    bool attached = false;
  };

  static size_t QueueBytes(const OutgoingMessage& m);
  size_t LaneFor(const OutgoingMessage& m) const ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  // Drops the large appends that continue the log after `index`.
  void DropAppendsAfter(uint64_t index) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  void DropQueue(Lane& lane) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  // Queues a message. Returns false if the queue is full.
  bool Push(OutgoingMessage&& m) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  // Queues Run on the I/O thread.
  void Wake() ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  void Run(bool thread_stopped) override;
  void PumpPipeline();
  std::optional<OutgoingMessage> NextToPost();
  void Post(const OutgoingMessage& message);
  void OnPosted(const std::string& url, size_t bytes, bool is_append,
                const absl::StatusOr<PeerResponse>& response);
  void OnProbed(base::Nanos started, const absl::StatusOr<PeerResponse>& response);

  const std::shared_ptr<PeerCore> core_;
  const uint64_t id_;
  const std::string hex_id_;
  const bool remote_;
  const std::shared_ptr<HandshakeProbe> handshake_ = std::make_shared<HandshakeProbe>();

  mutable base::Mutex mutex_;
  std::vector<std::string> urls_ ABSL_GUARDED_BY(mutex_);
  size_t url_ ABSL_GUARDED_BY(mutex_) = 0;  // index of the URL to use
  std::array<Lane, kLanes> lanes_ ABSL_GUARDED_BY(mutex_);
  uint64_t last_append_ ABSL_GUARDED_BY(mutex_) = 0;  // the index of the latest append
  // QueueBytes of the append whose POST is running; 0: none.
  size_t posting_append_ ABSL_GUARDED_BY(mutex_) = 0;
  // Changed on the I/O thread only.
  std::array<std::shared_ptr<StreamWriter>, 2> writers_ ABSL_GUARDED_BY(mutex_);
  std::shared_ptr<Peer> woken_ ABSL_GUARDED_BY(mutex_);  // keeps this object alive while Run is queued
  bool overflow_ ABSL_GUARDED_BY(mutex_) = false;        // a message was dropped; Run reports it
  bool closed_ ABSL_GUARDED_BY(mutex_) = false;
  std::optional<base::Nanos> active_since_ ABSL_GUARDED_BY(mutex_);
  base::Nanos round_trip_ ABSL_GUARDED_BY(mutex_){0};
  base::Nanos clock_difference_ ABSL_GUARDED_BY(mutex_){0};

  std::atomic<uint64_t> sent_bytes_{0}, received_bytes_{0}, send_failures_{0}, receive_failures_{0};
  std::atomic<uint64_t> disconnects_{0};
  std::array<std::atomic<bool>, 2> own_streams_{};
  base::Histogram round_trips_{base::ExponentialBounds(0.0001, 2, 16)};
  Transfers snapshots_sent_, snapshots_received_;
  std::atomic<base::Nanos> last_request_;  // at first the time of construction

  // For the I/O thread only.
  bool stopped_ = false;
  std::array<std::shared_ptr<StreamReader>, 2> readers_;
  size_t posts_ = 0;  // running, without an append
  bool probing_ = false;
  base::Nanos next_probe_{0};
};

}  // namespace kvd::net
