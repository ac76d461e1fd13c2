#include "server/node/peer_link.h"

#include <algorithm>
#include <utility>

#include "absl/container/flat_hash_map.h"
#include "base/executor.h"
#include "base/file_system.h"
#include "base/log.h"
#include "net/client/http_client.h"
#include "net/io_thread.h"
#include "net/peer/append_stats.h"
#include "net/peer/peer_transport.h"
#include "net/tls/tls_context.h"
#include "raftpb/raft.pb.h"
#include "server/node/peer_io.h"
#include "server/node/peer_paths.h"
#include "server/node/raft_messages.h"
#include "server/node/snapshot_transfer.h"

namespace kvd::server {
namespace {

// Reads an image on the executor for file work.
class ImageSource final : public net::SnapshotSource {
 public:
  ImageSource(base::Executor& files, std::shared_ptr<SnapshotImage> image,
              std::optional<base::Nanos> time_limit)
      : files_(files),
        deadline_(time_limit ? files.clock().Monotonic() + *time_limit : base::Nanos::max()),
        reader_(std::make_unique<SnapshotImage::Reader>(std::move(image))) {}
  ~ImageSource() override {
    files_.Post([reader = std::move(reader_)]() mutable { reader.reset(); });
  }

  void Read(size_t max_bytes, ReadDone done) override {
    files_.Post([this, max_bytes, done = std::move(done)]() mutable {
      if (files_.clock().Monotonic() > deadline_)
        return done(absl::DeadlineExceededError("the receiver is too slow"));
      done(reader_->Read(max_bytes));
    });
  }

 private:
  base::Executor& files_;
  const base::Nanos deadline_;
  std::unique_ptr<SnapshotImage::Reader> reader_;
};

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
  Impl(const Options& options, net::IoThread& io, base::FileSystem& fs, base::Executor& files,
       std::function<PeerReceiver&()> receiver)
      : fs_(fs),
        files_(files),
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
    SnapshotTransfer& snapshots = receiver_().snapshots();
    return NewSnapshotSink(
        fs_, files_, snapshots.files(),
        [&snapshots, snapshot = FromWire(std::move(message))](auto file, auto done) mutable {
          snapshots.Receive(std::move(snapshot), std::move(file), std::move(done));
        });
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
    if ((path == peer_path::kJoin || path == kJoinAsReplicaPath || path == kBecomeReplicaPath) &&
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
    receiver_().OnRequest(asked, [respond = std::move(respond)](PeerAnswer answer) mutable {
      net::PeerResponse response;
      response.status = answer.status;
      response.body = std::move(answer.body);
      respond(std::move(response));
    });
  }

  void SendSnapshot(raft::Message message) {
    const uint64_t to = message.to;
    receiver_().snapshots().Make(std::move(message), [this,
                                                      to](absl::StatusOr<SnapshotTransfer::Outgoing> made) {
      if (!made.ok()) {
        KVD_LOG(kWarn, "no snapshot could be made for a member", {"to", base::HexId(to)},
                {"error", made.status()});
        receiver_().snapshots().OnSent(to, false);
        return;
      }
      raftpb::Message wire;
      ToWireSnapshot(made->message, &wire);
      wire.mutable_snapshot()->set_data(made->image->membership());
      KVD_LOG(kInfo, "sending database snapshot", {"snapshot-index", made->message.snapshot->meta.index},
              {"remote-peer-id", base::HexId(to)}, {"bytes", made->image->size_bytes()});
      const uint64_t size = made->image->size_bytes();
      transport_.SendSnapshot(
          to, wire, std::make_unique<ImageSource>(files_, std::move(made->image), made->time_limit), size);
    });
  }

  base::FileSystem& fs_;
  base::Executor& files_;
  const std::function<PeerReceiver&()> receiver_;
  const std::shared_ptr<const net::TlsContext> tls_;
  net::AppendStats appends_;
  net::PeerTransport transport_;
};

PeerLink::PeerLink(const Options& options, net::IoThread& io, base::FileSystem& fs, base::Executor& files,
                   std::function<PeerReceiver&()> receiver)
    : impl_(std::make_unique<Impl>(options, io, fs, files, std::move(receiver))) {}
PeerLink::~PeerLink() = default;

absl::Status PeerLink::ListenUnix(const std::string& path, bool secure) {
  return impl_->ListenUnix(path, secure);
}
absl::StatusOr<uint16_t> PeerLink::Listen(std::string_view host, uint16_t port, bool secure) {
  return impl_->Listen(host, port, secure);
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
