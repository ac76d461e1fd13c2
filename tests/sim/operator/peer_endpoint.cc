#include "operator/peer_endpoint.h"

#include <utility>

#include "absl/strings/str_cat.h"
#include "base/check.h"
#include "snapshot_bytes.h"

namespace kvd::sim {
namespace {

constexpr base::Nanos kDialEvery = std::chrono::milliseconds(200);
constexpr base::Nanos kSnapshotLimit = std::chrono::seconds(2);

}  // namespace

PeerEndpoint::PeerEndpoint(AddressNetwork& network, size_t machine, std::string url, base::FileSystem& fs)
    : network_(network), machine_(machine), url_(std::move(url)), fs_(fs) {}

void PeerEndpoint::Open(server::Node& node) {
  node_ = &node;
  const auto serve = [this](const server::PeerRequest& request, AddressNetwork::Done respond) {
    node_->OnRequest(request, [self = shared_from_this(), respond](server::PeerAnswer answer) {
      if (self->node_ != nullptr)
        respond(AddressNetwork::Response{std::move(answer), self->node_->cluster_id()});
    });
  };
  listening_ = network_.Listen(url_, {machine_, serve, shared_from_this()});
  network_.Later([self = shared_from_this()] { self->DialAll(); });
}

void PeerEndpoint::Close() {
  node_ = nullptr;
  listening_.reset();
  peers_.clear();
}

void PeerEndpoint::AddPeer(uint64_t id, std::vector<std::string> urls) {
  Peer& peer = peers_[id];
  peer.url = urls.front();
  peer.is_remote = false;
}

void PeerEndpoint::UpdatePeer(uint64_t id, std::vector<std::string> urls) {
  AddPeer(id, std::move(urls));
}

void PeerEndpoint::RemovePeer(uint64_t id) {
  peers_.erase(id);
}

bool PeerEndpoint::IsConnectedTo(const Pointer& other) const {
  return node_ != nullptr && other != nullptr && other->node_ != nullptr &&
         other->peers_.contains(node_->member_id()) && !network_.IsCut(machine_, other->machine_);
}

std::optional<base::Nanos> PeerEndpoint::ActiveSince(uint64_t id) const {
  const auto peer = peers_.find(id);
  if (peer == peers_.end() || !(IsConnectedTo(peer->second.reader) || IsConnectedTo(peer->second.writer))) {
    return std::nullopt;
  }
  return peer->second.active_since;
}

void PeerEndpoint::DialAll() {
  if (node_ == nullptr) return;
  for (auto& [id, peer] : peers_) {
    if (!IsConnectedTo(peer.reader)) peer.reader = nullptr;
    // The other end may have closed the stream during a cut that this end has not noticed.
    const bool is_open =
        IsConnectedTo(peer.writer) && peer.writer->peers_.at(node_->member_id()).reader.get() == this;
    if (peer.is_remote || is_open) continue;
    peer.writer = nullptr;
    network_.Later([self = shared_from_this(), to = id] { self->Dial(to); });
  }
  network_.world().outside().PostAfter(kDialEvery, [self = shared_from_this()] { self->DialAll(); });
}

void PeerEndpoint::Dial(uint64_t id) {
  const Pointer other = Reach(id, /*dials=*/true);
  if (other == nullptr) return;
  Peer& theirs = other->peers_.at(node_->member_id());
  if (theirs.is_remote) return;
  Peer& ours = peers_.at(id);
  if (!ActiveSince(id)) ours.active_since = theirs.active_since = network_.world().Now();
  theirs.reader = shared_from_this();
  ours.writer = other;
}

PeerEndpoint::Pointer PeerEndpoint::Reach(uint64_t id, bool dials) {
  if (node_ == nullptr || !peers_.contains(id)) return nullptr;
  const Peer& peer = peers_.at(id);
  const AddressNetwork::Listener* listener = network_.At(peer.url);
  if (listener == nullptr && !ActiveSince(id)) node_->OnPeerStopped(id);
  if (listener == nullptr || network_.Loses(machine_, listener->machine)) return nullptr;
  if (listener->endpoint == nullptr) {
    listener->on_raft_request(node_->cluster_id(), url_);
    return nullptr;
  }
  Pointer other = listener->endpoint;
  server::Node& theirs = *other->node_;
  const uint64_t own_id = node_->member_id();
  if (theirs.cluster_id() != node_->cluster_id()) {
    node_->OnClusterMismatch(id);
    return nullptr;
  }
  if (theirs.IsIdRemoved(own_id)) {
    if (dials) node_->OnGreeting(id, theirs.GreetingFor(own_id)).IgnoreError();
    if (!peer.is_remote) node_->OnRemoved(id);
    return nullptr;
  }
  if (theirs.member_id() != id) return nullptr;
  const bool welcome = theirs.OnGreeting(own_id, node_->GreetingFor(id)).ok();
  // Only a member that dials reads the greeting in the response.
  const bool content = !dials || node_->OnGreeting(id, theirs.GreetingFor(own_id)).ok();
  if (!welcome || !content) return nullptr;
  if (!other->peers_.contains(own_id))
    other->peers_[own_id] = {url_, /*is_remote=*/true, nullptr, nullptr, {}};
  return other;
}

void PeerEndpoint::Send(std::vector<raft::Message> messages) {
  for (raft::Message& message : messages) {
    if (node_ == nullptr) return;
    if (message.type == raft::MessageType::kSnap) {
      SendSnapshot(std::move(message));
      continue;
    }
    const auto peer = peers_.find(message.to);
    if (peer == peers_.end()) continue;
    Pointer stream = IsConnectedTo(peer->second.reader) ? peer->second.reader : nullptr;
    network_.Later(
        [self = shared_from_this(), reader = std::move(stream), sent = std::move(message)]() mutable {
          const Pointer to = reader != nullptr ? reader : self->Reach(sent.to);
          if (to != nullptr && to->node_ != nullptr && !self->network_.Loses(self->machine_, to->machine_)) {
            self->Deliver(*to, std::move(sent));
          } else if (self->node_ != nullptr) {
            self->node_->OnUnreachable(sent.to);
          }
        });
  }
}

void PeerEndpoint::Deliver(PeerEndpoint& to, raft::Message message) {
  CheckEpochs(to);
  std::vector<raft::Message> one;
  one.push_back(std::move(message));
  to.node_->OnMessages(std::move(one));
}

void PeerEndpoint::CheckEpochs(const PeerEndpoint& to) const {
  if (node_ == nullptr) return;
  const uint64_t ours = node_->epoch().id();
  const uint64_t theirs = to.node_->epoch().id();
  if (ours == 0 || theirs == 0 || ours == theirs) return;
  network_.world().verdict().Fail(
      "two histories", absl::StrCat(to.node_->options().name, " gets a message from ", node_->options().name,
                                    ", which has another history"));
}

void PeerEndpoint::Ask(std::vector<std::string> urls, server::PeerRequest request, Done done) {
  if (urls.empty()) return done(absl::UnavailableError("the member has no URL"));
  network_.Call(machine_, urls.front(), std::move(request),
                [self = shared_from_this(), waiting = std::make_shared<Done>(std::move(done))](
                    absl::StatusOr<AddressNetwork::Response> response) {
                  if (self->node_ == nullptr) return;
                  if (!response.ok()) return (*waiting)(response.status());
                  (*waiting)(std::move(response->answer));
                });
}

void PeerEndpoint::SendSnapshot(raft::Message message) {
  const uint64_t id = message.to;
  node_->snapshots().Make(std::move(message),
                          [this, id](absl::StatusOr<server::SnapshotTransfer::Outgoing> made) {
                            if (node_ == nullptr) return;
                            if (made.ok()) return TransferSnapshot(*std::move(made));
                            node_->snapshots().OnSent(id, false);
                          });
}

void PeerEndpoint::TransferSnapshot(server::SnapshotTransfer::Outgoing snapshot) {
  const uint64_t id = snapshot.message.to;
  const auto report = [self = shared_from_this(), id, reported = std::make_shared<bool>(false)](bool ok) {
    if (!std::exchange(*reported, true) && self->node_ != nullptr) self->node_->snapshots().OnSent(id, ok);
  };
  // The receiver may exit before it responds.
  network_.world().outside().PostAfter(kSnapshotLimit, [report] { report(false); });
  const Pointer to = Reach(id);
  if (to == nullptr) return report(false);
  CheckEpochs(*to);
  const absl::StatusOr<std::string> bytes = ReadImage(snapshot);
  KVD_CHECK(bytes.ok(), "a snapshot that was made can be read");
  server::SnapshotTransfer& receiver = to->node_->snapshots();
  server::SnapshotTransfer::Incoming incoming{std::move(snapshot.message)};
  if (!receiver.Write(incoming, *bytes).ok()) return report(false);
  network_.world().Count(Occurrence::kSnapshot);
  receiver.Receive(std::move(incoming), [&network = network_, report](const absl::Status& received) {
    network.Later([report, ok = received.ok()] { report(ok); });
  });
}

}  // namespace kvd::sim
