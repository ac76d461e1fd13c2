#include "net/peer/peer.h"

#include <algorithm>
#include <utility>

#include "absl/time/time.h"
#include "base/json.h"
#include "base/log.h"
#include "base/strings.h"
#include "net/peer/send_buffer.h"
#include "net/peer/stream_reader.h"
#include "net/peer/stream_writer.h"
#include "raftpb/raft.pb.h"

namespace kvd::net {
namespace {

// Messages are sent by POST only while no stream is attached. The queue is short, with few requests at a
// time.
constexpr size_t kPipelineMessages = 64;
constexpr size_t kPipelineRequests = 4;

// A POST may take as long as a link of this speed needs for it.
constexpr size_t kLeastPostBytesPerSecond = 8192;
// From this size on, it matters whether an append is sent twice.
constexpr size_t kLargeAppendBytes = 16 << 10;

constexpr size_t kFewMessages = 2;
constexpr size_t kFewEntries = 4;

// Returns the time in {"OK":true,"Now":"2006-01-02T15:04:05.999999999Z"}, or nullopt for any other body.
std::optional<base::Nanos> ParseProbe(std::string_view body) {
  const absl::StatusOr<base::Json> answer = base::ParseJson(body);
  if (!answer.ok() || !answer->is_object() || answer->value("OK", base::Json()) != true) return std::nullopt;
  const auto field = answer->find("Now");
  if (field == answer->end() || !field->is_string()) return std::nullopt;
  absl::Time now;
  std::string error;
  if (!absl::ParseTime(absl::RFC3339_full, field->get_ref<const std::string&>(), &now, &error)) {
    return std::nullopt;
  }
  return base::Nanos(absl::ToUnixNanos(now));
}

// True if the calling thread should write the messages itself, which saves waking the I/O thread. Many
// messages mean high load. The I/O thread then shares the work, and combines the messages that arrive until
// it runs in one write.
bool AreFew(const std::vector<OutgoingMessage>& messages) {
  if (messages.size() > kFewMessages) return false;
  size_t entries = 0;
  for (const OutgoingMessage& m : messages) entries += m.entries.size();
  return entries <= kFewEntries;
}

}  // namespace

Peer::Peer(std::shared_ptr<PeerCore> core, uint64_t id, std::vector<std::string> urls, bool remote)
    : core_(std::move(core)),
      id_(id),
      hex_id_(base::HexId(id)),
      remote_(remote),
      urls_(std::move(urls)),
      last_request_(core_->Now()) {}

Peer::~Peer() = default;

size_t Peer::QueueBytes(const OutgoingMessage& m) {
  size_t bytes = sizeof m + m.context.size();
  for (const OutgoingEntry& e : m.entries) bytes += sizeof e + e.data.size();
  return bytes;
}

size_t Peer::LaneFor(const OutgoingMessage& m) const {
  if (m.type != raftpb::MsgApp) return lanes_[1].attached ? 1 : kPipeline;
  if (lanes_[0].attached) return 0;
  const bool posting = posting_append_ > 0 || !lanes_[kPostedAppends].queue.empty();
  return lanes_[1].attached && !posting ? 1 : kPostedAppends;
}

// The leader sends their entries again.
void Peer::DropAppendsAfter(uint64_t index) {
  const auto outdated = [index](const OutgoingMessage& m) {
    return m.type == raftpb::MsgApp && m.index > index && QueueBytes(m) >= kLargeAppendBytes;
  };
  for (Lane& lane : lanes_) {
    if (std::erase_if(lane.queue, outdated) == 0) continue;
    lane.bytes = 0;
    for (const OutgoingMessage& m : lane.queue) lane.bytes += QueueBytes(m);
  }
}

void Peer::DropQueue(Lane& lane) {
  send_failures_ += lane.queue.size();
  lane.queue.clear();
  lane.bytes = 0;
}

bool Peer::Push(OutgoingMessage&& m) {
  if (m.type == raftpb::MsgApp && m.index < std::exchange(last_append_, m.index)) DropAppendsAfter(m.index);
  const size_t at = LaneFor(m);
  Lane& lane = lanes_[at];
  size_t bytes = QueueBytes(m);
  const PeerTransportOptions& o = core_->options;
  size_t limit = at >= kPipeline ? std::min(kPipelineMessages, o.max_queued_messages) : o.max_queued_messages;
  bool full = lane.queue.size() >= limit || (!lane.queue.empty() && lane.bytes + bytes > o.max_queued_bytes);
  if (full) return false;
  lane.bytes += bytes;
  lane.queue.push_back(std::move(m));
  return true;
}

void Peer::Wake() {
  if (woken_) return;
  woken_ = shared_from_this();
  core_->thread.Push(this);
}

void Peer::Send(std::vector<OutgoingMessage>&& messages) {
  std::array<std::shared_ptr<StreamWriter>, 2> writers;
  const bool few = AreFew(messages);
  {
    base::MutexLock lock(mutex_);
    if (closed_ || messages.empty()) return;
    for (OutgoingMessage& m : messages) {
      if (Push(std::move(m))) continue;
      ++send_failures_;
      overflow_ = true;
    }
    const bool to_post = !lanes_[kPipeline].queue.empty() || !lanes_[kPostedAppends].queue.empty();
    if (!few || overflow_ || to_post || core_->thread.IsCurrent()) return Wake();
    for (size_t i = 0; i < writers.size(); ++i) {
      if (!lanes_[i].queue.empty()) writers[i] = writers_[i];
    }
  }
  for (const std::shared_ptr<StreamWriter>& writer : writers) {
    if (writer == nullptr || writer->TrySend()) continue;
    base::MutexLock lock(mutex_);
    Wake();
  }
}

void Peer::Run(bool thread_stopped) {
  std::shared_ptr<Peer> keep;
  std::array<std::shared_ptr<StreamWriter>, 2> writers;
  bool overflow;
  {
    base::MutexLock lock(mutex_);
    keep = std::exchange(woken_, nullptr);
    overflow = std::exchange(overflow_, false);
    writers = writers_;
  }
  if (thread_stopped || stopped_) return;
  IoThread::Batch batch(core_->thread);
  for (const std::shared_ptr<StreamWriter>& writer : writers) {
    if (writer) writer->Pump();
  }
  PumpPipeline();
  if (overflow && !stopped_) core_->NotifyUnreachable(id_);
}

std::vector<OutgoingMessage> Peer::Take(StreamKind kind, size_t max_bytes, bool* more) {
  std::vector<OutgoingMessage> out;
  size_t taken = 0;
  base::MutexLock lock(mutex_);
  Lane& lane = lanes_[LaneOf(kind)];
  *more = false;
  // The stream would overtake that append. OnPosted continues.
  if (kind == StreamKind::kMsgApp && posting_append_ >= kLargeAppendBytes) return out;
  while (!lane.queue.empty()) {
    size_t bytes = QueueBytes(lane.queue.front());
    if (!out.empty() && taken + bytes > max_bytes) break;
    taken += bytes;
    lane.bytes -= bytes;
    out.push_back(std::move(lane.queue.front()));
    lane.queue.pop_front();
  }
  *more = !lane.queue.empty();
  return out;
}

void Peer::Start() {
  for (StreamKind kind : {StreamKind::kMsgApp, StreamKind::kMessage}) {
    auto& reader = readers_[LaneOf(kind)];
    reader = std::make_shared<StreamReader>(core_, shared_from_this(), kind);
    reader->Start();
  }
}

void Peer::Stop() {
  if (std::exchange(stopped_, true)) return;
  std::array<std::shared_ptr<StreamWriter>, 2> writers;
  {
    base::MutexLock lock(mutex_);
    closed_ = true;
    lanes_ = {};
    writers.swap(writers_);
    active_since_.reset();
  }
  for (auto& reader : readers_) {
    if (auto held = std::exchange(reader, nullptr)) held->Stop();
  }
  for (const std::shared_ptr<StreamWriter>& writer : writers) {
    if (writer) writer->Close(absl::CancelledError("peer removed"));
  }
}

void Peer::Attach(StreamKind kind, const std::shared_ptr<StreamWriter>& writer) {
  std::shared_ptr<StreamWriter> old = writer;
  {
    base::MutexLock lock(mutex_);
    old.swap(writers_[LaneOf(kind)]);
  }
  if (old) {
    old->Close(absl::CancelledError("replaced by a new stream of the same peer"));
    if (stopped_) return;
  }
  {
    base::MutexLock lock(mutex_);
    Lane& lane = lanes_[LaneOf(kind)];
    if (kind == StreamKind::kMsgApp && !lane.attached) std::swap(lane, lanes_[kPostedAppends]);
    lane.attached = true;
  }
  Activate();
  KVD_LOG(kInfo, "established TCP streaming connection with remote peer",
          {"stream-writer-type", kind == StreamKind::kMsgApp ? "stream MsgApp v2" : "stream Message"},
          {"local-member-id", core_->member_hex}, {"remote-peer-id", hex_id_});
  writer->Start();
}

void Peer::Detach(StreamKind kind, StreamWriter* writer, bool unsent, bool is_orderly) {
  {
    base::MutexLock lock(mutex_);
    auto& slot = writers_[LaneOf(kind)];
    if (slot.get() == writer) {
      slot.reset();
      Lane& lane = lanes_[LaneOf(kind)];
      // Raft repeats a lost append, but a lost proposal fails only after its timeout.
      for (OutgoingMessage& m : std::exchange(lane, {}).queue) {
        if (is_orderly && m.type != raftpb::MsgApp && Push(std::move(m))) {
          Wake();
        } else {
          ++send_failures_;
        }
      }
    }
  }
  if (unsent) ++send_failures_;
  // Report this even if no message was waiting: data that the socket had accepted may be lost, too.
  if (!stopped_) core_->NotifyUnreachable(id_);
}

void Peer::PumpPipeline() {
  while (const std::optional<OutgoingMessage> message = NextToPost()) Post(*message);
}

std::optional<OutgoingMessage> Peer::NextToPost() {
  base::MutexLock lock(mutex_);
  const bool append = posting_append_ == 0 && !lanes_[kPostedAppends].queue.empty();
  Lane& lane = lanes_[append ? kPostedAppends : kPipeline];
  if (lane.queue.empty() || (!append && posts_ == kPipelineRequests)) return std::nullopt;
  OutgoingMessage message = std::move(lane.queue.front());
  lane.queue.pop_front();
  lane.bytes -= QueueBytes(message);
  if (append) {
    posting_append_ = QueueBytes(message);
  } else {
    ++posts_;
  }
  return message;
}

void Peer::Post(const OutgoingMessage& message) {
  SendBuffer encoded;
  AppendEncoded(message, encoded);
  PeerRequest request;
  request.method = "POST";
  request.path = "/raft";
  request.headers.Add("Content-Type", "application/protobuf");
  core_->AddRequestFields(id_, request.headers);
  request.body.assign(encoded.data(), encoded.size());
  HttpCallOptions options;
  options.connect_timeout = core_->options.dial_timeout;
  options.timeout = core_->options.dial_timeout + core_->options.write_timeout + core_->options.read_timeout +
                    std::chrono::seconds(encoded.size() / kLeastPostBytesPerSecond);
  // The stream waits for a large append. Other messages may hold a proposal, which must not be sent twice.
  const bool is_append = message.type == raftpb::MsgApp;
  if (is_append && QueueBytes(message) >= kLargeAppendBytes)
    options.silence_timeout = core_->options.write_timeout;
  options.may_arrive_twice = message.type != raftpb::MsgProp;
  options.max_body_bytes = 65536;
  options.origin = origin();
  std::string url = Url();
  core_->client.Call(
      url, request, options,
      [self = shared_from_this(), url, bytes = encoded.size(), is_append](
          const absl::StatusOr<PeerResponse>& response) { self->OnPosted(url, bytes, is_append, response); });
}

void Peer::OnPosted(const std::string& url, size_t bytes, bool is_append,
                    const absl::StatusOr<PeerResponse>& response) {
  if (stopped_) return;
  absl::Status status = response.status();
  if (response.ok() && response->status != 204) {
    status = absl::UnavailableError(
        base::StrCat("HTTP status ", response->status, " for a message: ", response->body));
  }
  if (is_append) {
    base::MutexLock lock(mutex_);
    posting_append_ = 0;
    if (!status.ok()) DropQueue(lanes_[kPostedAppends]);  // they do not follow the peer's log
    if (!lanes_[0].queue.empty()) Wake();
  } else {
    --posts_;
  }
  if (status.ok()) {
    CountSent(bytes);
    Activate();
  } else {
    ++send_failures_;
    UrlFailed(url);
    Deactivate("write", status);
    bool removed = response.ok() && (response->status == 403 || response->status == 410) &&
                   response->body.find("remove") != std::string::npos;
    if (removed) OnSaysRemoved();
    core_->NotifyUnreachable(id_);
  }
  PumpPipeline();
}

void Peer::OnSaysRemoved() {
  // Anyone can make this member know a remote: a request that names its URLs is enough.
  if (!remote_) core_->NotifyRemoved(id_);
}

void Peer::ProbeIfDue(base::Nanos now) {
  if (remote_ || stopped_) return;
  handshake_->RunIfDue(*core_, Url(), now);
  if (probing_ || now < next_probe_) return;
  probing_ = true;
  next_probe_ = now + core_->options.probe_interval;
  PeerRequest request;
  request.path = "/raft/probing";
  HttpCallOptions options;
  options.connect_timeout = core_->options.dial_timeout;
  options.timeout = core_->options.dial_timeout + core_->options.read_timeout;
  options.max_body_bytes = 4096;
  core_->client.Call(Url(), request, options,
                     [self = shared_from_this(), now](const absl::StatusOr<PeerResponse>& response) {
                       self->OnProbed(now, response);
                     });
}

void Peer::OnProbed(base::Nanos started, const absl::StatusOr<PeerResponse>& response) {
  probing_ = false;
  if (stopped_ || !response.ok() || response->status != 200) return;
  std::optional<base::Nanos> theirs = ParseProbe(response->body);
  if (!theirs) return;
  base::Nanos round_trip = core_->Now() - started;
  round_trips_.Observe(round_trip);
  // The peer read its clock about half a round trip ago.
  base::Nanos difference = *theirs + round_trip / 2 - core_->clock.Wall();
  {
    base::MutexLock lock(mutex_);
    round_trip_ = round_trip;
    clock_difference_ = difference;
  }
  if (difference > std::chrono::seconds(1) || difference < -std::chrono::seconds(1)) {
    KVD_LOG(kWarn, "prober found high clock drift", {"remote-peer-id", hex_id_},
            {"clock-drift", absl::FormatDuration(absl::Nanoseconds(difference.count()))},
            {"rtt", absl::FormatDuration(absl::Nanoseconds(round_trip.count()))});
  }
}

void Peer::UpdateUrls(std::vector<std::string> urls) {
  base::MutexLock lock(mutex_);
  // Open streams stay at the URL in use, so they would not notice that a new first one is dead.
  const auto kept =
      urls_.empty() ? urls.end() : std::find(urls.begin(), urls.end(), urls_[url_ % urls_.size()]);
  url_ = kept == urls.end() ? 0 : static_cast<size_t>(kept - urls.begin());
  urls_ = std::move(urls);
}

std::string Peer::Url() const {
  base::MutexLock lock(mutex_);
  return urls_.empty() ? std::string() : urls_[url_ % urls_.size()];
}

void Peer::UrlFailed(std::string_view failed) {
  base::MutexLock lock(mutex_);
  if (!urls_.empty() && urls_[url_ % urls_.size()] == failed) url_ = (url_ + 1) % urls_.size();
}

void Peer::Activate() {
  {
    base::MutexLock lock(mutex_);
    if (active_since_ || closed_) return;
    active_since_ = core_->Now();
  }
  KVD_LOG(kInfo, "peer became active", {"peer-id", hex_id_});
}

void Peer::Deactivate(std::string_view action, const absl::Status& why) {
  // A POST may fail after the streams have opened. Nothing would activate the peer again.
  if (own_streams_[0] && own_streams_[1]) return;
  {
    base::MutexLock lock(mutex_);
    if (!active_since_) return;
    active_since_.reset();
  }
  ++disconnects_;
  KVD_LOG(kWarn, "peer became inactive (message send to peer failed)", {"peer-id", hex_id_},
          {"action", action}, {"error", why});
}

void Peer::SetOwnStream(StreamKind kind, bool is_open) {
  if (own_streams_[LaneOf(kind)].exchange(is_open) != is_open) handshake_->RunSoon();
}

// A firewall or a wrong URL causes refusals too. In these cases the peer still reads its streams.
void Peer::OnConnectionRefused() {
  {
    base::MutexLock lock(mutex_);
    if (lanes_[0].attached || lanes_[1].attached) return;
  }
  core_->NotifyPeerStopped(id_);
}

std::optional<base::Nanos> Peer::ActiveSince() const {
  base::MutexLock lock(mutex_);
  return active_since_;
}

PeerCounters Peer::Counters() const {
  PeerCounters c;
  c.sent_bytes = sent_bytes_;
  c.received_bytes = received_bytes_;
  c.sent_failures = send_failures_;
  c.received_failures = receive_failures_;
  c.disconnects = disconnects_;
  c.own_stream = own_streams_[0] || own_streams_[1];
  c.tls_error = handshake_->error();
  c.snapshots_sent = snapshots_sent_.Values();
  c.snapshots_received = snapshots_received_.Values();
  c.round_trips = round_trips_.Values();
  base::MutexLock lock(mutex_);
  for (const Lane& lane : lanes_) {
    c.queued_messages += lane.queue.size();
    c.queued_bytes += lane.bytes;
  }
  c.round_trip = round_trip_;
  c.clock_difference = clock_difference_;
  c.stream_msgapp = lanes_[0].attached;
  c.stream_message = lanes_[1].attached;
  return c;
}

}  // namespace kvd::net
