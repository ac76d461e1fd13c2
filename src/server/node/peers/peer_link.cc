#include "server/node/peers/peer_link.h"

#include <algorithm>
#include <utility>

#include "base/executor.h"
#include "base/log.h"
#include "net/client/http_client.h"
#include "net/io_thread.h"
#include "net/peer/append_stats.h"
#include "net/peer/peer_transport.h"
#include "net/tls/tls_context.h"
#include "raftpb/raft.pb.h"
#include "server/node/peers/peer_paths.h"
#include "server/node/peers/raft_messages.h"
#include "server/node/snapshot_transfer.h"

namespace kvd::server {
namespace {

// Reads an image on the executor for file work.
class ImageSource final : public net::SnapshotSource {
 public:
  ImageSource(base::Executor& files, SnapshotTransfer::Outgoing snapshot)
      : files_(files),
        deadline_(snapshot.time_limit ? files.clock().Monotonic() + *snapshot.time_limit
                                      : base::Nanos::max()),
        snapshot_(std::move(snapshot)) {}
  ~ImageSource() override {
    files_.Post([snapshot = std::move(snapshot_)] {});
  }

  void Read(size_t max_bytes, ReadDone done) override {
    files_.Post([this, max_bytes, done = std::move(done)]() mutable {
      if (files_.clock().Monotonic() > deadline_)
        return done(absl::DeadlineExceededError("the receiver is too slow"));
      done(snapshot_.read(max_bytes));
    });
  }

 private:
  base::Executor& files_;
  const base::Nanos deadline_;
  SnapshotTransfer::Outgoing snapshot_;
};

// The transport destroys it only when no call is running.
class TransferSink final : public net::SnapshotSink {
 public:
  TransferSink(base::Executor& files, SnapshotTransfer& snapshots, raft::Message message)
      : files_(files), snapshots_(snapshots), incoming_{std::move(message)} {}
  ~TransferSink() override {
    files_.Post([incoming = std::move(incoming_)] {});
  }

  void Write(std::string bytes, WriteDone done) override {
    files_.Post([this, bytes = std::move(bytes), done = std::move(done)]() mutable {
      done(snapshots_.Write(incoming_, bytes));
    });
  }
  void Finish(WriteDone done) override { snapshots_.Receive(std::move(incoming_), std::move(done)); }

 private:
  base::Executor& files_;
  SnapshotTransfer& snapshots_;
  SnapshotTransfer::Incoming incoming_;
};

net::PeerTransportOptions TransportOptionsOf(const PeerLink::Options& options) {
  net::PeerTransportOptions out;
  out.member_id = options.member_id;
  out.cluster_id = options.cluster_id;
  out.server_version = options.server_version;
  out.peer_urls = options.peer_urls;
  out.read_timeout = options.read_timeout;
  out.write_timeout = options.write_timeout;
  out.tls = options.tls;
  out.check_client_address = options.check_client_address;
  out.dial_timeout = options.dial_timeout;
  out.listen = options.listen;
  out.routes = options.routes;
  out.max_connections = options.max_connections;
  out.max_unidentified_bytes = options.max_unidentified_bytes;
  out.max_identified_bytes = options.max_identified_bytes;
  return out;
}

PeerAnswer AnswerOf(std::vector<net::PeerResponse> responses) {
  PeerAnswer answer{responses.front().status, std::move(responses.front().body)};
  for (size_t i = 1; i < responses.size(); ++i)
    answer.further.push_back({responses[i].status, std::move(responses[i].body)});
  return answer;
}

PeerReceiver::Respond WithAnswer(net::PeerTransport::Respond respond) {
  return [respond = std::move(respond)](PeerAnswer answer) mutable {
    net::PeerResponse response;
    response.status = answer.status;
    response.body = std::move(answer.body);
    respond(std::move(response));
  };
}

void AskInTurn(net::HttpClient& client, std::vector<std::string> urls, PeerRequest request,
               PeerNetwork::Done done) {
  if (urls.empty()) return done(absl::UnavailableError("the member has no URL that responds"));
  net::PeerRequest call;
  call.method = request.method;
  call.path = request.path;
  call.body = request.body;
  if (!request.token.empty()) call.headers.Add("Authorization", request.token);
  net::HttpCallOptions options;
  options.timeout = request.timeout;
  options.max_body_bytes = request.max_response_bytes;
  const std::string url = urls.front();
  urls.erase(urls.begin());
  std::vector<net::PeerRequest> calls(1 + request.further_bodies.size(), call);
  for (size_t i = 1; i < calls.size(); ++i) calls[i].body = request.further_bodies[i - 1];
  client.CallAll(url, calls, options,
                 [&client, rest = std::move(urls), asked = std::move(request),
                  reply = std::move(done)](absl::StatusOr<std::vector<net::PeerResponse>> responses) mutable {
                   if (responses.ok()) return reply(AnswerOf(*std::move(responses)));
                   if (rest.empty()) return reply(responses.status());
                   AskInTurn(client, std::move(rest), std::move(asked), std::move(reply));
                 });
}

net::AppendStats::Append FiguresOfAppend(const raft::Message& message) {
  net::AppendStats::Append append{.term = message.term};
  for (const raft::Entry& entry : message.entries) {
    append.last_index = entry.index;
    append.bytes += entry.data.size();
  }
  return append;
}

}  // namespace

class PeerLink::Impl final : public net::PeerHandler {
 public:
  Impl(const Options& options, net::IoThread& io, base::Executor& files,
       std::function<PeerReceiver&()> receiver)
      : files_(files),
        receiver_(std::move(receiver)),
        tls_(options.tls),
        transport_(io, base::SystemClock(), TransportOptionsOf(options), *this) {
    for (std::string_view path : peer_path::kAll) {
      transport_.Handle(std::string(path),
                        [this](net::PeerRequest request, net::PeerTransport::Respond respond) {
                          Serve(std::move(request), std::move(respond));
                        });
    }
  }

  net::PeerTransport& transport() { return transport_; }
  net::AppendStats& appends() { return appends_; }
  absl::Status ListenUnix(const std::string& path, bool secure) {
    return transport_.ListenUnix(path, secure ? tls_ : nullptr);
  }
  absl::StatusOr<uint16_t> Listen(std::string_view host, uint16_t port, bool secure) {
    return transport_.ListenPeer(host, port, secure ? tls_ : nullptr);
  }

  void Send(std::vector<raft::Message> messages) {
    // A list, since there are usually only one or two peers.
    std::vector<std::pair<uint64_t, std::vector<net::OutgoingMessage>>> by_peer;
    for (raft::Message& message : messages) {
      if (message.type == raft::MessageType::kSnap) {
        SendSnapshot(std::move(message));
        continue;
      }
      if (message.type == raft::MessageType::kApp) {
        appends_.OnSent(message.to, FiguresOfAppend(message), base::SystemClock().Monotonic());
      }
      auto it =
          std::find_if(by_peer.begin(), by_peer.end(), [&](const auto& p) { return p.first == message.to; });
      if (it == by_peer.end()) it = by_peer.insert(by_peer.end(), {message.to, {}});
      it->second.push_back(ToWire(std::move(message)));
    }
    for (auto& [peer, batch] : by_peer) transport_.Send(peer, std::move(batch));
  }

  void Ask(std::vector<std::string> urls, PeerRequest request, Done done) {
    if (urls.size() > 1) {
      // A URL on a dead network would cost each request the time limit for a connection.
      std::stable_partition(urls.begin(), urls.end(),
                            [this](const std::string& url) { return transport_.IsUrlInUse(url); });
    }
    AskInTurn(transport_.http_client(), std::move(urls), std::move(request), std::move(done));
  }

  // net::PeerHandler
  void OnMessages(std::vector<raftpb::Message>&& messages) override {
    std::vector<raft::Message> converted;
    converted.reserve(messages.size());
    for (raftpb::Message& message : messages) converted.push_back(FromWire(std::move(message)));
    CountReceived(converted);
    receiver_().OnMessages(std::move(converted));
  }
  absl::StatusOr<std::unique_ptr<net::SnapshotSink>> OnSnapshot(raftpb::Message&& message) override {
    return std::make_unique<TransferSink>(files_, receiver_().snapshots(), FromWire(std::move(message)));
  }
  void OnUnreachable(uint64_t peer) override {
    appends_.OnUnreachable(peer);
    receiver_().OnUnreachable(peer);
  }
  void OnPeerStopped(uint64_t peer) override { receiver_().OnPeerStopped(peer); }
  void OnSnapshotSent(uint64_t peer, bool ok) override { receiver_().snapshots().OnSent(peer, ok); }
  void OnRemoved(uint64_t by) override { receiver_().OnRemoved(by); }
  void OnClusterMismatch(uint64_t by) override { receiver_().OnClusterMismatch(by); }
  std::string GreetingFor(uint64_t peer) override { return receiver_().GreetingFor(peer); }
  absl::Status OnGreeting(uint64_t peer, std::string_view greeting) override {
    return receiver_().OnGreeting(peer, greeting);
  }
  bool IsIdRemoved(uint64_t id) override { return receiver_().IsIdRemoved(id); }

 private:
  void CountReceived(const std::vector<raft::Message>& messages) {
    const base::Nanos now = base::SystemClock().Monotonic();
    for (const raft::Message& message : messages) {
      if (message.type == raft::MessageType::kApp) appends_.OnReceived(FiguresOfAppend(message), now);
      if (message.type == raft::MessageType::kAppResp && !message.reject) {
        appends_.OnConfirmed(message.from, message.term, message.index, now);
      }
    }
  }

  // Where one CA serves both ports, the certificate of an application passes the handshake too.
  bool IsFromApplication(const net::PeerRequest& request) const {
    if (!request.from_client_certificate) return false;
    const net::TlsOptions& tls = tls_->options();
    return tls.client_cert_file.empty() && tls.allowed_cns.empty() && tls.allowed_hostnames.empty();
  }

  void Serve(net::PeerRequest request, net::PeerTransport::Respond respond) {
    const std::string_view path = request.path;
    if ((path == peer_path::kJoin || path == kJoinAsReplicaPath || path == kBecomeReplicaPath ||
         path == peer_path::kSuccessor) &&
        IsFromApplication(request)) {
      return respond({412,
                      {},
                      "its certificate is that of a client; a member's --peer-cert-file needs the usage "
                      "serverAuth and a host name or address"});
    }
    PeerRequest asked;
    asked.method = std::move(request.method);
    asked.path = std::move(request.path);
    asked.body = std::move(request.body);
    asked.has_certificate = request.over_tls && tls_->options().DemandsCertificate();
    receiver_().OnRequest(asked, WithAnswer(std::move(respond)));
  }

  void SendSnapshot(raft::Message message) {
    const uint64_t to = message.to;
    receiver_().snapshots().Make(
        std::move(message), [this, to](absl::StatusOr<SnapshotTransfer::Outgoing> made) {
          if (!made.ok()) {
            KVD_LOG(kWarn, "no snapshot could be made for a member", {"to", base::HexId(to)},
                    {"error", made.status()});
            receiver_().snapshots().OnSent(to, false);
            return;
          }
          raftpb::Message wire;
          ToWireSnapshot(made->message, &wire);
          wire.mutable_snapshot()->set_data(made->membership);
          KVD_LOG(kInfo, "sending database snapshot", {"snapshot-index", made->message.snapshot->meta.index},
                  {"remote-peer-id", base::HexId(to)}, {"bytes", made->bytes});
          const uint64_t size = made->bytes;
          transport_.SendSnapshot(to, wire, std::make_unique<ImageSource>(files_, *std::move(made)), size);
        });
  }

  base::Executor& files_;
  const std::function<PeerReceiver&()> receiver_;
  const std::shared_ptr<const net::TlsContext> tls_;
  net::AppendStats appends_;
  net::PeerTransport transport_;
};

PeerLink::PeerLink(const Options& options, net::IoThread& io, base::Executor& files,
                   std::function<PeerReceiver&()> receiver)
    : impl_(std::make_unique<Impl>(options, io, files, std::move(receiver))) {}
PeerLink::~PeerLink() = default;

absl::Status PeerLink::ListenUnix(const std::string& path, bool secure) {
  return impl_->ListenUnix(path, secure);
}
absl::StatusOr<uint16_t> PeerLink::Listen(std::string_view host, uint16_t port, bool secure) {
  return impl_->Listen(host, port, secure);
}
void PeerLink::Handle(std::string_view path,
                      std::function<void(const std::string& body, PeerReceiver::Respond)> serve) {
  impl_->transport().Handle(
      std::string(path),
      [serve = std::move(serve)](const net::PeerRequest& request, net::PeerTransport::Respond respond) {
        serve(request.body, WithAnswer(std::move(respond)));
      });
}
void PeerLink::Accept() {
  impl_->transport().Accept();
}
void PeerLink::Stop() {
  impl_->transport().Stop();
}
void PeerLink::Send(std::vector<raft::Message> messages) {
  impl_->Send(std::move(messages));
}
void PeerLink::AddPeer(uint64_t id, std::vector<std::string> urls) {
  impl_->transport().AddPeer(id, std::move(urls));
}
void PeerLink::UpdatePeer(uint64_t id, std::vector<std::string> urls) {
  impl_->transport().UpdatePeer(id, std::move(urls));
}
void PeerLink::RemovePeer(uint64_t id) {
  impl_->transport().RemovePeer(id);
  impl_->appends().Forget(id);
}
std::optional<base::Nanos> PeerLink::ActiveSince(uint64_t id) const {
  return impl_->transport().ActiveSince(id);
}
bool PeerLink::HasOwnStream(uint64_t id) const {
  const std::optional<net::PeerCounters> counters = Counters(id);
  return counters && counters->own_stream && ActiveSince(id);
}
std::optional<net::PeerCounters> PeerLink::Counters(uint64_t id) const {
  return impl_->transport().Counters(id);
}
const net::AppendStats& PeerLink::appends() const {
  return impl_->appends();
}
void PeerLink::Ask(std::vector<std::string> urls, PeerRequest request, Done done) {
  impl_->Ask(std::move(urls), std::move(request), std::move(done));
}

}  // namespace kvd::server
