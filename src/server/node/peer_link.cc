#include "server/node/peer_link.h"

#include <algorithm>
#include <utility>

#include "absl/container/flat_hash_map.h"
#include "base/executor.h"
#include "base/file_system.h"
#include "base/log.h"
#include "net/client/http_client.h"
#include "net/io_thread.h"
#include "net/peer/peer_transport.h"
#include "raftpb/raft.pb.h"
#include "server/node/peer_paths.h"
#include "server/node/raft_messages.h"
#include "server/node/snapshot_transfer.h"

namespace kvd::server {
namespace {

// Reads an image on the executor for file work.
class ImageSource final : public net::SnapshotSource {
 public:
  ImageSource(base::Executor& files, std::shared_ptr<SnapshotImage> image)
      : files_(files), reader_(std::make_unique<SnapshotImage::Reader>(std::move(image))) {}
  ~ImageSource() override {
    files_.Post([reader = std::move(reader_)]() mutable { reader.reset(); });
  }

  void Read(size_t max_bytes, ReadDone done) override {
    files_.Post([this, max_bytes, done = std::move(done)]() mutable { done(reader_->Read(max_bytes)); });
  }

 private:
  base::Executor& files_;
  std::unique_ptr<SnapshotImage::Reader> reader_;
};

// Writes an incoming snapshot to a file, and gives the complete file to SnapshotTransfer. The file is not
// synced: after a crash the leader sends another snapshot.
class FileSink final : public net::SnapshotSink {
 public:
  FileSink(base::FileSystem& fs, base::Executor& files, SnapshotTransfer& snapshots, raft::Message message)
      : state_(std::make_shared<State>(fs, files, snapshots, std::move(message))) {}
  ~FileSink() override {
    // The file is removed with the last reference to it, which SnapshotTransfer may hold.
    base::Executor& files = state_->files;
    files.Post([state = std::move(state_)]() mutable { state.reset(); });
  }

  void Write(std::string bytes, WriteDone done) override {
    state_->files.Post([state = state_, bytes = std::move(bytes), done = std::move(done)]() mutable {
      done(state->Write(bytes));
    });
  }
  void Finish(WriteDone done) override {
    state_->files.Post([state = state_, done = std::move(done)]() mutable {
      if (absl::Status opened = state->Open(); !opened.ok()) {
        done(opened);
        return;
      }
      state->file.reset();
      state->snapshots.Receive(std::move(state->message), std::move(state->target), std::move(done));
    });
  }

 private:
  // Queued tasks keep it alive after the sink. Used on the executor for files only, except for its
  // constructor.
  struct State {
    State(base::FileSystem& fs_in, base::Executor& files_in, SnapshotTransfer& snapshots_in,
          raft::Message message_in)
        : fs(fs_in),
          files(files_in),
          snapshots(snapshots_in),
          message(std::move(message_in)),
          target(snapshots.files().NewFile()) {}

    absl::Status Open() {
      if (file != nullptr) return absl::OkStatus();
      absl::StatusOr<std::unique_ptr<base::File>> opened =
          fs.Open(target->path(), base::FileSystem::Mode::kCreateNew);
      if (!opened.ok()) return opened.status();
      file = std::move(*opened);
      return absl::OkStatus();
    }
    absl::Status Write(std::string_view bytes) {
      if (absl::Status opened = Open(); !opened.ok()) return opened;
      if (offset >= next_check) {
        // The state machine that is built from the file needs about as much space as the file.
        if (absl::Status room = snapshots.files().CheckRoom(offset); !room.ok()) return room;
        next_check = offset + kCheckEvery;
      }
      absl::Status written = file->WriteAt(offset, bytes);
      if (written.ok()) offset += bytes.size();
      return written;
    }

    base::FileSystem& fs;
    base::Executor& files;
    SnapshotTransfer& snapshots;
    raft::Message message;
    std::shared_ptr<const SnapshotFiles::Temporary> target;
    std::unique_ptr<base::File> file;  // closed before `target` removes it
    uint64_t offset = 0;
    uint64_t next_check = 0;
  };
  static constexpr uint64_t kCheckEvery = 16 << 20;
  std::shared_ptr<State> state_;
};

}  // namespace

class PeerLink::Impl final : public net::PeerHandler {
 public:
  Impl(const Options& options, net::IoThread& io, base::FileSystem& fs, base::Executor& files,
       std::function<PeerReceiver&()> receiver)
      : fs_(fs),
        files_(files),
        receiver_(std::move(receiver)),
        tls_(options.tls),
        transport_(io, base::SystemClock(), TransportOptions(options), *this) {
    for (std::string_view path : peer_path::kAll) {
      transport_.Handle(std::string(path),
                        [this](net::PeerRequest request, net::PeerTransport::Respond respond) {
                          Serve(std::move(request), std::move(respond));
                        });
    }
  }

  net::PeerTransport& transport() { return transport_; }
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
      auto it =
          std::find_if(by_peer.begin(), by_peer.end(), [&](const auto& p) { return p.first == message.to; });
      if (it == by_peer.end()) it = by_peer.insert(by_peer.end(), {message.to, {}});
      it->second.push_back(ToWire(std::move(message)));
    }
    for (auto& [peer, batch] : by_peer) transport_.Send(peer, std::move(batch));
  }

  void Ask(std::vector<std::string> urls, PeerRequest request, Done done) {
    AskFrom(std::move(urls), 0, std::move(request), std::move(done));
  }

  // net::PeerHandler
  void OnMessages(std::vector<raftpb::Message>&& messages) override {
    std::vector<raft::Message> converted;
    converted.reserve(messages.size());
    for (raftpb::Message& message : messages) converted.push_back(FromWire(std::move(message)));
    receiver_().OnMessages(std::move(converted));
  }
  absl::StatusOr<std::unique_ptr<net::SnapshotSink>> OnSnapshot(raftpb::Message&& message) override {
    return std::make_unique<FileSink>(fs_, files_, receiver_().snapshots(), FromWire(std::move(message)));
  }
  void OnUnreachable(uint64_t peer) override { receiver_().OnUnreachable(peer); }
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
  static net::PeerTransportOptions TransportOptions(const Options& options) {
    net::PeerTransportOptions out;
    out.member_id = options.member_id;
    out.cluster_id = options.cluster_id;
    out.server_version = options.server_version;
    out.peer_urls = options.peer_urls;
    out.read_timeout = options.read_timeout;
    out.write_timeout = options.write_timeout;
    out.tls = options.tls;
    out.check_client_address = options.check_client_address;
    out.max_connections = options.max_connections;
    out.max_unidentified_bytes = options.max_unidentified_bytes;
    out.max_identified_bytes = options.max_identified_bytes;
    return out;
  }

  void Serve(net::PeerRequest request, net::PeerTransport::Respond respond) {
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
      transport_.SendSnapshot(to, wire, std::make_unique<ImageSource>(files_, std::move(made->image)), size);
    });
  }

  void AskFrom(std::vector<std::string> urls, size_t at, PeerRequest request, Done done) {
    if (at >= urls.size()) {
      done(absl::UnavailableError("the member has no URL that answers"));
      return;
    }
    net::PeerRequest call;
    call.method = request.method;
    call.path = request.path;
    call.body = request.body;
    net::HttpCallOptions options;
    options.timeout = request.timeout;
    std::string url = urls[at];
    transport_.http_client().Call(
        url, call, options,
        [this, urls = std::move(urls), at, request = std::move(request),
         done = std::move(done)](absl::StatusOr<net::PeerResponse> response) mutable {
          if (response.ok()) {
            done(PeerAnswer{response->status, std::move(response->body)});
          } else if (at + 1 < urls.size()) {
            AskFrom(std::move(urls), at + 1, std::move(request), std::move(done));
          } else {
            done(response.status());
          }
        });
  }

  base::FileSystem& fs_;
  base::Executor& files_;
  const std::function<PeerReceiver&()> receiver_;
  const std::shared_ptr<const net::TlsContext> tls_;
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
}
std::optional<base::Nanos> PeerLink::ActiveSince(uint64_t id) const {
  return impl_->transport().ActiveSince(id);
}
std::optional<net::PeerCounters> PeerLink::Counters(uint64_t id) const {
  return impl_->transport().Counters(id);
}
void PeerLink::Ask(std::vector<std::string> urls, PeerRequest request, Done done) {
  impl_->Ask(std::move(urls), std::move(request), std::move(done));
}

}  // namespace kvd::server
