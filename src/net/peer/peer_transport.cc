#include "net/peer/peer_transport.h"

#include <sys/un.h>
#include <unistd.h>

#include <boost/asio/ip/tcp.hpp>
#include <boost/asio/local/stream_protocol.hpp>
#include <boost/asio/post.hpp>
#include <optional>
#include <utility>

#include "base/bytes.h"
#include "base/check.h"
#include "base/log.h"
#include "base/mutex.h"
#include "base/strings.h"
#include "net/child_processes.h"
#include "net/client/dial.h"
#include "net/client/socket.h"
#include "net/listen.h"
#include "net/log_limit.h"
#include "net/peer/peer.h"
#include "net/peer/peer_core.h"
#include "net/peer/peer_session.h"
#include "net/peer/snapshot_upload.h"
#include "net/socket_file.h"
#include "raftpb/raft.pb.h"

namespace kvd::net {
namespace asio = boost::asio;
using asio::ip::tcp;
using boost::system::error_code;

namespace {

// Accepts on one address of the peer port, or on a Unix domain socket.
template <typename Protocol>
class PeerListener final : public PeerConnection {
 public:
  PeerListener(std::shared_ptr<PeerCore> core, typename Protocol::acceptor acceptor,
               std::shared_ptr<const TlsContext> tls, SocketFile file = {})
      : core_(std::move(core)),
        acceptor_(std::move(acceptor)),
        tls_(std::move(tls)),
        file_(std::move(file)) {}

  void Start() {
    if (!closed_) Accept();
  }
  void Close(const absl::Status&) override {
    if (std::exchange(closed_, true)) return;
    auto keep = shared_from_this();
    core_->Untrack(this);
    error_code ignored;
    StopListening(acceptor_);
    file_.Remove();
    acceptor_.close(ignored);
  }
  void OnTick(base::Nanos) override {}

 private:
  void Accept() {
    auto self = std::static_pointer_cast<PeerListener>(shared_from_this());
    acceptor_.async_accept([self](error_code ec, typename Protocol::socket socket) {
      if (self->closed_) return;
      if (ec) {
        // Most likely the process has no free file descriptor. Try again when connections may have ended.
        if (self->failure_log_.Allow(self->core_->Now())) {
          KVD_LOG(kWarn, "failed to accept on the peer port", {"error", ec.message()});
        }
        self->core_->thread.PostAfter(std::chrono::milliseconds(100), [self] {
          if (!self->closed_) self->Accept();
        });
        return;
      }
      CloseOnExec(socket);
      if (self->core_->MakeRoom()) self->Serve(std::move(socket));
      self->Accept();
    });
  }

  void Serve(StreamSocket socket) {
    if (tls_ == nullptr) {
      std::make_shared<PeerSession>(core_, Socket(std::move(socket)))->Start();
      return;
    }
    absl::StatusOr<Socket> secure = Socket::AcceptTls(std::move(socket), *tls_);
    if (!secure.ok()) {
      KVD_LOG(kWarn, "rejected connection on peer endpoint", {"error", secure.status()});
      return;
    }
    std::make_shared<PeerSession>(core_, *std::move(secure))->Start();
  }

  const std::shared_ptr<PeerCore> core_;
  typename Protocol::acceptor acceptor_;
  const std::shared_ptr<const TlsContext> tls_;  // null: plaintext
  const SocketFile file_;                        // removed by Close
  bool closed_ = false;
  LogLimit failure_log_;
};

}  // namespace

struct PeerTransport::Impl {
  Impl(IoThread& thread, base::Clock& clock, PeerTransportOptions options, PeerHandler& handler)
      : core(std::make_shared<PeerCore>(thread, clock, std::move(options), handler)) {}

  // Runs on the I/O thread.
  void StopAll() {
    core->stopped = true;
    std::vector<std::shared_ptr<Peer>> known;
    {
      base::MutexLock lock(core->mutex);
      for (const auto& [id, peer] : core->peers) known.push_back(peer);
      for (const auto& [id, peer] : core->remotes) known.push_back(peer);
      core->peers.clear();
      core->remotes.clear();
    }
    for (const auto& peer : known) peer->Stop();
    while (!core->connections.empty()) {
      auto connection = *core->connections.begin();
      connection->Close(absl::CancelledError("the peer transport is stopped"));
    }
    core->client.Stop();
  }

  // Before the first listener or peer there is nothing to check.
  void StartTicking() {
    if (!ticks.exchange(true)) core->thread.Post([ticking = core] { ticking->StartTicking(); });
  }

  // Stop closes the listener even if it has never accepted.
  template <typename Protocol>
  void Add(const std::shared_ptr<PeerListener<Protocol>>& listener) {
    core->thread.Post([listener, owner = core] {
      if (owner->running()) owner->Track(listener);
    });
    listener_starts.emplace_back([weak = std::weak_ptr(listener)] {
      if (const auto tracked = weak.lock()) tracked->Start();
    });
  }

  const std::shared_ptr<PeerCore> core;
  std::atomic<bool> ticks{false};
  std::vector<absl::AnyInvocable<void()>> listener_starts;  // until Accept
};

PeerTransport::PeerTransport(IoThread& thread, base::Clock& clock, PeerTransportOptions options,
                             PeerHandler& handler)
    : impl_(std::make_shared<Impl>(thread, clock, std::move(options), handler)) {}

PeerTransport::~PeerTransport() {
  Stop();
}

void PeerTransport::Handle(std::string path, PathHandler handler) {
  impl_->core->paths.insert_or_assign(std::move(path), std::move(handler));
}

absl::StatusOr<uint16_t> PeerTransport::ListenPeer(std::string_view host, uint16_t port,
                                                   std::shared_ptr<const TlsContext> tls) {
  PeerCore& core = *impl_->core;
  impl_->StartTicking();
  tcp::acceptor acceptor(core.thread.context());
  if (const absl::Status status = ListenTcp(acceptor, host, port, core.options.listen); !status.ok()) {
    return absl::Status(absl::IsInvalidArgument(status) ? status.code() : absl::StatusCode::kUnavailable,
                        base::StrCat("listen tcp ", host, ":", port, ": ", status.message()));
  }
  error_code ec;
  uint16_t bound = acceptor.local_endpoint(ec).port();
  auto listener = std::make_shared<PeerListener<tcp>>(impl_->core, std::move(acceptor), std::move(tls));
  impl_->Add(listener);
  return bound;
}

absl::Status PeerTransport::ListenUnix(const std::string& path, std::shared_ptr<const TlsContext> tls) {
  using Protocol = asio::local::stream_protocol;
  PeerCore& core = *impl_->core;
  if (path.empty() || path.size() >= sizeof(sockaddr_un::sun_path)) {
    return absl::InvalidArgumentError(base::StrCat("listen unix ", path, ": not a socket path"));
  }
  unlink(path.c_str());  // an earlier process may have left the file
  impl_->StartTicking();
  Protocol::acceptor acceptor(core.thread.context());
  error_code ec;
  acceptor.open(Protocol(), ec);
  CloseOnExec(acceptor);
  if (!ec) acceptor.bind(Protocol::endpoint(path), ec);
  if (!ec) acceptor.listen(asio::socket_base::max_listen_connections, ec);
  if (ec) return absl::UnavailableError(base::StrCat("listen unix ", path, ": ", ec.message()));
  auto listener = std::make_shared<PeerListener<Protocol>>(impl_->core, std::move(acceptor), std::move(tls),
                                                           SocketFile(path));
  impl_->Add(listener);
  return absl::OkStatus();
}

void PeerTransport::Accept() {
  for (auto& start : std::exchange(impl_->listener_starts, {})) impl_->core->thread.Post(std::move(start));
}

void PeerTransport::AddPeer(uint64_t id, std::vector<std::string> urls) {
  std::shared_ptr<PeerCore> core = impl_->core;
  std::shared_ptr<Peer> peer, remote;
  {
    base::MutexLock lock(core->mutex);
    if (core->stop_called || id == core->options.member_id || core->peers.count(id) != 0) return;
    if (auto at = core->remotes.find(id); at != core->remotes.end()) {
      remote = at->second;
      core->remotes.erase(at);
    }
    peer = std::make_shared<Peer>(core, id, urls, /*remote=*/false);
    core->peers[id] = peer;
  }
  KVD_LOG(kInfo, "added remote peer", {"local-member-id", core->member_hex},
          {"remote-peer-id", peer->hex_id()}, {"remote-peer-urls", urls});
  impl_->StartTicking();
  core->thread.Post([core, peer, remote] {
    if (remote) remote->Stop();
    if (core->running() && !peer->stopped()) peer->Start();
  });
}

void PeerTransport::AddRemote(uint64_t id, std::vector<std::string> urls) {
  if (id != impl_->core->options.member_id) impl_->StartTicking();
  impl_->core->AddRemote(id, std::move(urls));
}

void PeerTransport::UpdatePeer(uint64_t id, std::vector<std::string> urls) {
  std::shared_ptr<Peer> peer = impl_->core->FindAny(id);
  if (!peer) return;
  KVD_LOG(kInfo, "updated remote peer", {"local-member-id", impl_->core->member_hex},
          {"updated-remote-peer-id", peer->hex_id()}, {"updated-remote-peer-urls", urls});
  peer->UpdateUrls(std::move(urls));
}

void PeerTransport::RemovePeer(uint64_t id) {
  std::shared_ptr<PeerCore> core = impl_->core;
  std::shared_ptr<Peer> peer;
  {
    base::MutexLock lock(core->mutex);
    for (auto* map : {&core->peers, &core->remotes}) {
      if (auto at = map->find(id); at != map->end()) {
        peer = at->second;
        map->erase(at);
      }
    }
  }
  if (!peer) return;
  KVD_LOG(kInfo, "removed remote peer", {"local-member-id", core->member_hex},
          {"removed-remote-peer-id", peer->hex_id()});
  core->thread.Post([peer] { peer->Stop(); });
}

void PeerTransport::Send(uint64_t peer, std::vector<OutgoingMessage>&& messages) {
  if (std::shared_ptr<Peer> to = impl_->core->FindAny(peer)) to->Send(std::move(messages));
}

void PeerTransport::SendSnapshot(uint64_t peer, const raftpb::Message& message,
                                 std::unique_ptr<SnapshotSource> source, uint64_t size_bytes) {
  KVD_CHECK(message.type() == raftpb::MsgSnap, "SendSnapshot needs a MsgSnap");
  std::shared_ptr<PeerCore> core = impl_->core;
  std::string framed;
  base::AppendBigEndian64(framed, message.ByteSizeLong());
  KVD_CHECK(message.AppendToString(&framed), "a MsgSnap must serialize");
  auto upload = std::make_shared<SnapshotUpload>(core, core->FindAny(peer), peer, std::move(framed),
                                                 std::move(source), size_bytes);
  core->thread.Post([core, upload] {
    IoThread::Batch batch(core->thread);
    if (core->running()) upload->Start();
  });
}

std::optional<base::Nanos> PeerTransport::ActiveSince(uint64_t id) const {
  std::shared_ptr<Peer> peer = impl_->core->Find(id);
  return peer ? peer->ActiveSince() : std::nullopt;
}

std::optional<PeerCounters> PeerTransport::Counters(uint64_t id) const {
  std::shared_ptr<Peer> peer = impl_->core->FindAny(id);
  if (!peer) return std::nullopt;
  return peer->Counters();
}

bool PeerTransport::IsUrlInUse(std::string_view url) const {
  std::vector<std::shared_ptr<Peer>> peers;
  {
    PeerCore& core = *impl_->core;
    base::MutexLock lock(core.mutex);
    for (const auto& [id, peer] : core.peers) peers.push_back(peer);
  }
  return std::any_of(peers.begin(), peers.end(), [url](const auto& peer) { return peer->Url() == url; });
}

HttpClient& PeerTransport::http_client() {
  return impl_->core->client;
}

void PeerTransport::Stop() {
  std::shared_ptr<PeerCore> core = impl_->core;
  {
    base::MutexLock lock(core->mutex);
    if (core->stop_called.exchange(true)) return;
  }
  KVD_CHECK(!core->thread.IsCurrent(), "the peer transport is not stopped from its own thread");
  if (!core->thread.was_started()) return core->client.Stop();
  base::Mutex mutex;
  base::CondVar ended;
  bool done = false;
  core->thread.Post([&, impl = impl_] {
    impl->StopAll();
    // This runs after the tasks that HttpClient::Stop has posted, so the client's callbacks have run by then.
    asio::post(impl->core->thread.context(), [&] {
      base::MutexLock lock(mutex);
      done = true;
      ended.NotifyOne();
    });
  });
  base::MutexLock lock(mutex);
  while (!done) ended.Wait(mutex);
}

}  // namespace kvd::net
