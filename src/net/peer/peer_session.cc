#include "net/peer/peer_session.h"

#include <algorithm>
#include <boost/asio/buffer.hpp>
#include <cstring>
#include <utility>

#include "absl/strings/match.h"
#include "absl/time/time.h"
#include "base/hex.h"
#include "base/log.h"
#include "base/strings.h"
#include "net/client/dial.h"
#include "net/peer/address_check.h"
#include "net/peer/peer.h"
#include "net/peer/snapshot_receiver.h"
#include "net/peer/stream_writer.h"
#include "raftpb/raft.pb.h"

namespace kvd::net {
namespace asio = boost::asio;
using boost::system::error_code;

namespace {

constexpr size_t kReadBytes = size_t{16} << 10;
// For reading snapshots. Each read causes one write to the disk.
constexpr size_t kSnapshotReadBytes = size_t{256} << 10;
// How long a connection stays open after a response to a request that was not read completely. Closing
// immediately would reset the connection, and the peer could lose the response.
constexpr base::Nanos kLinger = std::chrono::seconds(1);
// Unidentified connections that send a body more slowly are closed.
constexpr uint64_t kMinBodyBytesPerSecond = 4096;

// REQUIRES: an endpoint of IPv4 or IPv6.
asio::ip::address AddressOf(const asio::generic::stream_protocol::endpoint& endpoint) {
  asio::ip::tcp::endpoint address;
  address.resize(endpoint.size());
  memcpy(address.data(), endpoint.data(), endpoint.size());
  return address.address();
}

PeerResponse TextResponse(int status, std::string_view text) {
  PeerResponse response;
  response.status = status;
  response.headers.Add("Content-Type", "text/plain; charset=utf-8");
  response.headers.Add("X-Content-Type-Options", "nosniff");
  response.body = base::StrCat(text, "\n");
  return response;
}

// A page that has pointed its own name at this member (DNS rebinding) sends no origin with a GET, and could read a stream.
// It can change User-Agent, and empty Accept-Language, but not remove that.
bool IsFromWebPage(const HttpFields& fields, std::string_view path) {
  const auto is_language = [](const HttpFields::Field& field) {
    return absl::EqualsIgnoreCase(field.first, "Accept-Language");
  };
  return !fields.Get("Origin").empty() ||
         (path.starts_with("/raft/stream/") && (fields.Get("User-Agent").starts_with("Mozilla/") ||
                                                std::ranges::any_of(fields.fields(), is_language)));
}

}  // namespace

PeerSession::PeerSession(std::shared_ptr<PeerCore> core, Socket socket)
    : core_(std::move(core)),
      socket_(std::move(socket)),
      buffer_(std::make_unique_for_overwrite<char[]>(kReadBytes)),
      buffer_bytes_(kReadBytes),
      deadline_(base::Nanos::max()) {}

PeerSession::~PeerSession() = default;

void PeerSession::Start() {
  core_->Track(shared_from_this());
  ++core_->accepted;
  unidentified_ = true;
  place_ = core_->unidentified.insert(core_->unidentified.end(), this);
  TuneSocket(socket_.base());
  if (socket_.tls() == nullptr) return NextRequest();
  ShakeHands();
}

void PeerSession::ShakeHands() {
  deadline_ = core_->Now() + core_->options.read_timeout;
  socket_.AsyncHandshake([self = self()](const absl::Status& status) {
    if (self->closed_) return;
    IoThread::Batch batch(self->core_->thread);
    if (!status.ok()) return self->Reject(status);
    self->CheckAddress();
  });
}

// A certificate that names hosts is valid only for connections from their addresses.
void PeerSession::CheckAddress() {
  const TlsSession::Hosts hosts = socket_.tls()->PeerHosts();
  client_certificate_ = hosts.only_client;
  if (!core_->options.check_client_address || (hosts.addresses.empty() && hosts.names.empty())) {
    return NextRequest();
  }
  error_code ec;
  const auto endpoint = socket_.base().remote_endpoint(ec);
  if (ec) return Close(SocketError("peer", ec));
  if (endpoint.protocol().family() == AF_UNIX) return NextRequest();  // a local connection has no address
  // The lookups have their own limit, so that the log names the cause of a refusal.
  deadline_ = core_->Now() + 2 * core_->options.read_timeout;
  address_check_ =
      AddressCheck::Start(core_->thread.context(), hosts, AddressOf(endpoint), core_->options.read_timeout,
                          [self = self()](const absl::Status& status) {
                            if (self->closed_) return;
                            IoThread::Batch batch(self->core_->thread);
                            if (!status.ok()) return self->Reject(status);
                            self->NextRequest();
                          });
}

void PeerSession::Reject(const absl::Status& why) {
  socket_.tls()->Reject("peer", PeerName(socket_.base()), why);
  Close(why);
}

void PeerSession::Close(const absl::Status&) {
  if (std::exchange(closed_, true)) return;
  auto keep = shared_from_this();
  Leave();
  if (const auto check = address_check_.lock()) check->Cancel();
  error_code ignored;
  socket_.close(ignored);
  on_body_ = nullptr;
}

void PeerSession::Leave() {
  DropCollected();
  core_->Untrack(this);
  --core_->accepted;
  if (unidentified_) {
    core_->unidentified.erase(place_);
  } else {
    core_->Forget(sender_);
  }
}

bool PeerSession::ReserveBody(size_t bytes) {
  if (!(unidentified_ ? core_->unidentified_bodies : core_->identified_bodies).Reserve(bytes)) return false;
  reserved_bytes_ += bytes;
  return true;
}

void PeerSession::DropCollected() {
  const size_t bytes = std::exchange(reserved_bytes_, 0);
  (unidentified_ ? core_->unidentified_bodies : core_->identified_bodies).Release(bytes);
  collected_ = std::string();
}

// Called before the body of the request is read, so that no memory is reserved yet.
void PeerSession::SetSender(uint64_t from) {
  core_->LearnRemote(from, head_.fields);
  if (!unidentified_ || !core_->Identify(from)) return;
  unidentified_ = false;
  core_->unidentified.erase(place_);
  sender_ = from;
}

void PeerSession::OnTick(base::Nanos now) {
  if (now > deadline_) Close(absl::DeadlineExceededError("i/o timeout"));
}

void PeerSession::NextRequest() {
  state_ = State::kHead;
  on_body_ = nullptr;
  DropCollected();
  if (buffer_bytes_ != kReadBytes) {
    buffer_ = std::make_unique_for_overwrite<char[]>(kReadBytes);
    buffer_bytes_ = kReadBytes;
  }
  deadline_ = core_->Now() + core_->options.read_timeout;  // for the whole head
  if (in_.empty()) {
    Read();
  } else {
    OnHeadBytes();
  }
}

void PeerSession::Read() {
  socket_.async_read_some(asio::buffer(buffer_.get(), buffer_bytes_),
                          [self = self()](error_code ec, size_t n) {
                            if (self->closed_) return;
                            IoThread::Batch batch(self->core_->thread);
                            if (ec) return self->Close(SocketError("read", ec));
                            self->OnRead(std::string_view(self->buffer_.get(), n));
                          });
}

void PeerSession::OnRead(std::string_view bytes) {
  if (state_ == State::kLinger) return Read();
  in_.append(bytes);
  if (state_ == State::kHead) return OnHeadBytes();
  body_bytes_ += bytes.size();
  SetBodyDeadline();
  ConsumeBody();
}

void PeerSession::SetBodyDeadline() {
  const base::Nanos timeout = core_->options.read_timeout;
  deadline_ = core_->Now() + timeout;
  if (!unidentified_) return;
  const base::Nanos for_bytes = std::chrono::milliseconds(body_bytes_ * 1000 / kMinBodyBytesPerSecond);
  deadline_ = std::min(deadline_, body_begun_ + timeout + for_bytes);
}

void PeerSession::OnHeadBytes() {
  absl::StatusOr<size_t> size = FindHttpHead(in_);
  if (!size.ok()) return RefuseHead(size.status());
  if (*size == 0) return Read();
  absl::StatusOr<HttpHead> head = ParseHttpRequestHead(std::string_view(in_).substr(0, *size));
  if (!head.ok()) return RefuseHead(head.status());
  in_.erase(0, *size);
  head_ = *std::move(head);
  body_ = BodyOfRequest(head_);
  body_begun_ = core_->Now();
  body_bytes_ = in_.size();
  state_ = State::kHandling;
  Dispatch();
}

void PeerSession::RefuseHead(const absl::Status& why) {
  head_ = HttpHead();
  body_ = HttpBodyReader();
  const int status = why.code() == absl::StatusCode::kResourceExhausted ? 431
                     : why.code() == absl::StatusCode::kUnimplemented   ? 501
                                                                        : 400;
  ReplyText(status, base::StrCat(status, " ", HttpStatusText(status)));
}

void PeerSession::Dispatch() {
  size_t question = head_.target.find('?');
  std::string query = question == std::string::npos ? std::string() : head_.target.substr(question + 1);
  std::string path;
  if (!PercentDecode(std::string_view(head_.target).substr(0, question), &path)) {
    return ReplyText(400, "400 Bad Request");
  }
  if (IsFromWebPage(head_.fields, path)) return ReplyText(403, "the peer port serves no web page");
  if (path == "/raft") return RaftMessage();
  if (path == "/raft/snapshot") return RaftSnapshot();
  if (path == "/raft/probing") return Probing();
  if (path.starts_with("/raft/stream/")) return RaftStream(path);
  auto at = core_->paths.find(path);
  if (at == core_->paths.end()) {
    // Find the longest registered path that ends in '/' and is a prefix of `path`.
    for (size_t slash = path.rfind('/'); slash != std::string::npos && at == core_->paths.end();) {
      at = core_->paths.find(path.substr(0, slash + 1));
      slash = slash == 0 ? std::string::npos : path.rfind('/', slash - 1);
    }
  }
  if (at == core_->paths.end()) return ReplyText(404, "404 page not found");
  Custom(at->second, std::move(path), std::move(query));
}

bool PeerSession::RequireMethod(std::string_view method) {
  if (head_.method == method) return true;
  PeerResponse response = TextResponse(405, "Method Not Allowed");
  response.headers.Add("Allow", method);
  Reply(response);
  return false;
}

bool PeerSession::RequireCompatible() {
  std::string_view refusal = core_->CheckCompatible(head_.fields);
  if (refusal.empty()) return true;
  ReplyText(412, refusal);
  return false;
}

bool PeerSession::RequireGreeting(uint64_t from) {
  const absl::Status welcome = core_->CheckGreeting(from, head_.fields);
  if (welcome.ok()) return true;
  ReplyWithGreeting(absl::IsUnavailable(welcome) ? 503 : 412, base::FromAbsl(welcome.message()), from);
  return false;
}

void PeerSession::ReplyWithGreeting(int status, std::string_view text, uint64_t to) {
  PeerResponse response = TextResponse(status, text);
  response.headers.Add("X-Etcd-Cluster-ID", core_->cluster_hex);
  core_->AddGreeting(to, response.headers);
  Reply(response);
}

void PeerSession::RaftMessage() {
  if (!RequireMethod("POST") || !RequireCompatible()) return;
  uint64_t from = 0;
  if (base::ParseHexId(head_.fields.Get("X-Server-From"), &from)) SetSender(from);
  CollectBody(core_->options.max_message_bytes, [this] { OnMessageBody(); });
}

void PeerSession::OnMessageBody() {
  std::vector<raftpb::Message> messages(1);
  raftpb::Message& m = messages.front();
  const size_t max_bytes = (unidentified_ ? core_->unidentified_bodies : core_->identified_bodies).limit();
  if (const absl::Status decoded = DecodeMessage(collected_, max_bytes, &m); !decoded.ok()) {
    if (absl::IsResourceExhausted(decoded)) return ReplyText(413, "request entity too large");
    return ReplyText(400, "error unmarshalling raft message");
  }
  if (core_->handler.IsIdRemoved(m.from()))
    return ReplyText(403, "cannot process message from removed member");
  // etcd answers with 403. A member of etcd takes any 403 as its own removal, and ends.
  if (m.to() != core_->options.member_id) return ReplyText(412, "cannot process message to mismatch member");
  if (!core_->handler.TakesMessages()) return ReplyText(503, "the member takes no messages now");
  if (m.type() == raftpb::MsgSnap) return ReplyText(400, "a snapshot must come with its database");
  // A forwarded proposal names the member that first made it, which need not be the sender.
  uint64_t sender = 0;
  if (!base::ParseHexId(head_.fields.Get("X-Server-From"), &sender)) sender = m.from();
  if (!RequireGreeting(sender)) return;
  if (std::shared_ptr<Peer> peer = core_->FindAny(m.from())) peer->CountReceived(collected_.size());
  auto keep = shared_from_this();
  core_->Deliver(std::move(messages));
  if (closed_) return;
  PeerResponse response;
  response.status = 204;
  response.headers.Add("X-Etcd-Cluster-ID", core_->cluster_hex);
  Reply(response);
}

void PeerSession::RaftSnapshot() {
  if (!RequireMethod("POST") || !RequireCompatible()) return;
  uint64_t from = 0;
  if (base::ParseHexId(head_.fields.Get("X-Server-From"), &from)) SetSender(from);
  if (const std::string_view to = head_.fields.Get("X-Raft-To"); !to.empty() && to != core_->member_hex) {
    return ReplyText(412, "to field mismatch");
  }
  if (!RequireGreeting(from)) return;
  if (!ReserveBody(kSnapshotReadBytes)) return ReplyText(503, kNoBodyMemory);
  buffer_ = std::make_unique_for_overwrite<char[]>(kSnapshotReadBytes);
  buffer_bytes_ = kSnapshotReadBytes;
  auto receiver = std::make_shared<SnapshotReceiver>(self());
  on_body_ = [receiver](std::string_view bytes, bool last) { receiver->OnBody(bytes, last); };
  ReadBody();
}

void PeerSession::RaftStream(std::string_view path) {
  if (!RequireMethod("GET") || !RequireCompatible()) return;
  std::string_view rest = path;
  StreamKind kind = StreamKind::kMessage;
  constexpr std::string_view kAppends = "/raft/stream/msgapp/", kMessages = "/raft/stream/message/";
  if (rest.starts_with(kAppends)) {
    kind = StreamKind::kMsgApp;
    rest.remove_prefix(kAppends.size());
  } else if (rest.starts_with(kMessages)) {
    rest.remove_prefix(kMessages.size());
  } else {
    return ReplyText(404, "invalid path");
  }
  uint64_t from = 0;
  if (!base::ParseHexId(rest, &from)) return ReplyText(404, "invalid from");
  if (core_->handler.IsIdRemoved(from)) {
    if (core_->removed_sender_log.Allow(core_->Now())) {
      KVD_LOG(kWarn, "rejected stream from remote peer because it was removed",
              {"local-member-id", core_->member_hex}, {"remote-peer-id-from", base::HexId(from)});
    }
    // With the greeting, the members that --force-new-cluster has removed learn the cause.
    return ReplyWithGreeting(410, "removed member", from);
  }
  // A greeting for an earlier member at this address says nothing about this one.
  const bool is_for_this_member = head_.fields.Get("X-Raft-To") == core_->member_hex;
  if (is_for_this_member && !RequireGreeting(from)) return;
  std::shared_ptr<Peer> peer = core_->Find(from);
  if (!peer) {
    core_->LearnRemote(from, head_.fields);
    return ReplyText(404, "error sender not found");
  }
  if (!is_for_this_member) return ReplyText(412, "to field mismatch");
  auto writer = std::make_shared<StreamWriter>(core_, peer, kind, std::move(socket_));
  auto keep = shared_from_this();
  closed_ = true;  // the writer owns the socket now
  Leave();
  peer->Attach(kind, writer);
}

void PeerSession::Probing() {
  PeerResponse response;
  absl::Time now = absl::FromUnixNanos(core_->clock.Wall().count());
  response.body = base::StrCat("{\"OK\":true,\"Now\":\"",
                               absl::FormatTime("%E4Y-%m-%dT%H:%M:%E*SZ", now, absl::UTCTimeZone()), "\"}\n");
  response.headers.Add("Content-Type", "text/plain; charset=utf-8");
  CollectBody(core_->options.max_body_bytes, [this, response = std::move(response)] { Reply(response); });
}

namespace {

// Passes a handler's response to the session, from any thread. Sends status 500 if it is destroyed without a
// response.
class Answer {
 public:
  explicit Answer(std::shared_ptr<PeerSession> session) : session_(std::move(session)) {}
  Answer(Answer&&) = default;
  Answer& operator=(Answer&&) = delete;
  ~Answer() {
    if (session_) Send(TextResponse(500, "no answer"));
  }
  void Send(PeerResponse response) {
    IoThread& thread = session_->core().thread;
    thread.Post([session = std::exchange(session_, nullptr), response = std::move(response)]() mutable {
      if (session->closed()) return;
      IoThread::Batch batch(session->core().thread);
      response.headers.Add("X-Etcd-Cluster-ID", session->core().cluster_hex);
      session->Reply(response);
    });
  }

 private:
  std::shared_ptr<PeerSession> session_;
};

}  // namespace

void PeerSession::Custom(PeerTransport::PathHandler& handler, std::string path, std::string query) {
  // Only some requests name the cluster that they are for, for example those of etcd's corruption check.
  const std::string_view cluster = head_.fields.Get("X-Etcd-Cluster-ID");
  if (!cluster.empty() && cluster != core_->cluster_hex) return ReplyText(412, "cluster ID mismatch");
  CollectBody(core_->options.max_body_bytes, [this, &handler, path = std::move(path),
                                              query = std::move(query)]() mutable {
    PeerRequest request;
    request.method = head_.method;
    request.path = std::move(path);
    request.query = std::move(query);
    request.headers = head_.fields;
    request.over_tls = socket_.tls() != nullptr;
    request.from_client_certificate = client_certificate_;
    request.body = std::move(collected_);
    state_ = State::kHandling;
    deadline_ = base::Nanos::max();
    handler(std::move(request), [answer = std::make_unique<Answer>(self())](PeerResponse response) mutable {
      if (auto once = std::exchange(answer, nullptr)) once->Send(std::move(response));
    });
  });
}

void PeerSession::CollectBody(size_t max_bytes, std::function<void()> done) {
  if (body_.announced().value_or(0) > max_bytes) return ReplyText(413, "request entity too large");
  on_body_ = [this, max_bytes, done = std::move(done)](std::string_view bytes, bool last) {
    if (collected_.size() + bytes.size() > max_bytes) return ReplyText(413, "request entity too large");
    if (!ReserveBody(bytes.size())) return ReplyText(503, kNoBodyMemory);
    collected_.append(bytes);
    if (!last) return ReadBody();
    done();
  };
  ReadBody();
}

void PeerSession::ReadBody() {
  state_ = State::kBody;
  SetBodyDeadline();
  if (!in_.empty() || body_.done()) return ConsumeBody();
  if (absl::EqualsIgnoreCase(base::ToAbsl(head_.fields.Get("Expect")), "100-continue")) {
    head_.fields.Remove("Expect");
    // The socket's buffer is empty, so it accepts these few bytes. If not, the client continues after a
    // timeout.
    error_code ignored;
    socket_.WriteNow("HTTP/1.1 100 Continue\r\n\r\n", ignored);
  }
  Read();
}

void PeerSession::ConsumeBody() {
  std::string bytes;
  std::string_view rest = in_;
  while (!body_.done()) {
    absl::StatusOr<std::string_view> piece = body_.Next(&rest);
    if (!piece.ok()) return ReplyText(400, "400 Bad Request");
    if (piece->empty()) break;
    bytes.append(*piece);
  }
  in_.erase(0, in_.size() - rest.size());
  if (bytes.empty() && !body_.done()) return Read();
  state_ = State::kHandling;
  deadline_ = base::Nanos::max();
  auto keep = shared_from_this();
  OnBody on_body = on_body_;  // a copy, because the function may replace on_body_
  on_body(bytes, body_.done());
}

void PeerSession::ReplyText(int status, std::string_view text) {
  PeerResponse response = TextResponse(status, text);
  response.headers.Add("X-Etcd-Cluster-ID", core_->cluster_hex);
  Reply(response);
}

void PeerSession::Reply(const PeerResponse& response) {
  if (closed_ || state_ == State::kWriting || state_ == State::kLinger) return;
  DropCollected();
  bool keep_alive = head_.keep_alive && body_.done();
  out_ = EncodeHttpResponse(response, keep_alive, head_.method != "HEAD");
  written_ = 0;
  state_ = State::kWriting;
  deadline_ = core_->Now() + core_->options.write_timeout;
  WriteOut(!keep_alive);
}

void PeerSession::WriteOut(bool then_close) {
  socket_.async_write_some(asio::buffer(out_.data() + written_, out_.size() - written_),
                           [self = self(), then_close](error_code ec, size_t n) {
                             if (self->closed_) return;
                             IoThread::Batch batch(self->core_->thread);
                             if (ec) return self->Close(SocketError("write", ec));
                             self->deadline_ = self->core_->Now() + self->core_->options.write_timeout;
                             self->written_ += n;
                             if (self->written_ < self->out_.size()) return self->WriteOut(then_close);
                             self->out_ = std::string();
                             if (then_close) return self->Linger();
                             self->NextRequest();
                           });
}

void PeerSession::Linger() {
  state_ = State::kLinger;
  deadline_ = core_->Now() + std::min(kLinger, core_->options.read_timeout);
  in_ = std::string();
  on_body_ = nullptr;
  socket_.ShutdownSend();
  Read();
}

}  // namespace kvd::net
