#include "net/peer/peer_core.h"

#include <algorithm>
#include <utility>

#include "absl/strings/numbers.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_split.h"
#include "base/log.h"
#include "base/strings.h"
#include "net/peer/peer.h"
#include "raftpb/raft.pb.h"

namespace kvd::net {
namespace {

// Only a few members are ever missing in the configuration of this one. More indicate an error or an attack.
constexpr size_t kMaxRemotes = 32;
constexpr size_t kMaxRemoteUrls = 16;
// A member has about five connections besides its streams.
constexpr size_t kLeastConnectionsPerSender = 4;

// Parses "3.7.1" or "3.7.0-rc.1" to the major and minor version. An empty text stands for etcd 2.0.
bool ParseMajorMinor(std::string_view text, std::pair<uint32_t, uint32_t>* out) {
  if (text.empty()) text = "2.0.0";
  std::vector<std::string> parts = absl::StrSplit(base::ToAbsl(text), '.');
  return parts.size() >= 3 && absl::SimpleAtoi(parts[0], &out->first) &&
         absl::SimpleAtoi(parts[1], &out->second);
}

}  // namespace

PeerCore::PeerCore(IoThread& io_thread, base::Clock& core_clock, PeerTransportOptions core_options,
                   PeerHandler& core_handler)
    : thread(io_thread),
      clock(core_clock),
      options(std::move(core_options)),
      handler(core_handler),
      routes(options.routes != nullptr ? options.routes : std::make_shared<Routes>(ProxySettings(), "")),
      client(io_thread, options.tls, routes),
      member_hex(base::HexId(options.member_id)),
      cluster_hex(base::HexId(options.cluster_id)),
      unidentified_bodies(options.max_unidentified_bytes),
      identified_bodies(options.max_identified_bytes) {
  base::Nanos shortest = std::min(
      {options.read_timeout, options.write_timeout, options.heartbeat_interval, options.probe_interval});
  tick_interval_ =
      std::clamp<base::Nanos>(shortest / 4, std::chrono::milliseconds(10), std::chrono::milliseconds(250));
}

void PeerCore::StartTicking() {
  thread.PostAfter(tick_interval_, [weak = weak_from_this()] {
    if (auto self = weak.lock(); self && self->running()) self->Tick();
  });
}

void PeerCore::Tick() {
  IoThread::Batch batch(thread);
  base::Nanos now = Now();
  std::vector<std::shared_ptr<PeerConnection>> present(connections.begin(), connections.end());
  for (const auto& connection : present) {
    if (connections.count(connection) != 0) connection->OnTick(now);
    if (!running()) return;
  }
  std::vector<std::shared_ptr<Peer>> known;
  {
    base::MutexLock lock(mutex);
    for (const auto& [id, peer] : peers) known.push_back(peer);
  }
  for (const auto& peer : known) peer->ProbeIfDue(now);
  ForgetSilentRemotes(now);
  StartTicking();
}

void PeerCore::ForgetSilentRemotes(base::Nanos now) {
  std::vector<std::shared_ptr<Peer>> silent;
  {
    base::MutexLock lock(mutex);
    for (auto it = remotes.begin(); it != remotes.end();) {
      if (now < it->second->last_request() + options.remote_lifetime) {
        ++it;
        continue;
      }
      silent.push_back(it->second);
      it = remotes.erase(it);
    }
  }
  for (const auto& peer : silent) peer->Stop();
}

std::shared_ptr<Peer> PeerCore::Find(uint64_t id) const {
  base::MutexLock lock(mutex);
  auto at = peers.find(id);
  return at == peers.end() ? nullptr : at->second;
}

std::shared_ptr<Peer> PeerCore::FindAny(uint64_t id) const {
  base::MutexLock lock(mutex);
  auto at = peers.find(id);
  if (at != peers.end()) return at->second;
  at = remotes.find(id);
  return at == remotes.end() ? nullptr : at->second;
}

void PeerCore::AddRemote(uint64_t id, std::vector<std::string> urls) {
  base::MutexLock lock(mutex);
  bool known = id == options.member_id || peers.count(id) != 0 || remotes.count(id) != 0;
  if (known || stop_called) return;
  if (remotes.size() >= kMaxRemotes) {
    auto oldest = std::min_element(remotes.begin(), remotes.end(), [](const auto& a, const auto& b) {
      return a.second->last_request() < b.second->last_request();
    });
    thread.Post([peer = oldest->second] { peer->Stop(); });
    remotes.erase(oldest);
  }
  if (remote_log_.Allow(Now())) {
    KVD_LOG(kInfo, "added new remote peer", {"local-member-id", member_hex},
            {"remote-peer-id", base::HexId(id)}, {"remote-peer-urls", urls});
  }
  remotes[id] = std::make_shared<Peer>(shared_from_this(), id, std::move(urls), /*remote=*/true);
}

void PeerCore::LearnRemote(uint64_t id, const HttpFields& fields) {
  std::string_view list = fields.Get("X-PeerURLs");
  if (std::shared_ptr<Peer> known = FindAny(id)) return known->OnRequest();
  if (list.empty() || handler.IsIdRemoved(id)) return;
  std::vector<std::string> urls = absl::StrSplit(base::ToAbsl(list), ',', absl::SkipWhitespace());
  // A request must not make this member connect to a Unix domain socket, unless this cluster uses them.
  const bool sockets = std::any_of(options.peer_urls.begin(), options.peer_urls.end(),
                                   [](const std::string& u) { return u.starts_with("unix"); });
  auto good = [sockets](const std::string& u) {
    absl::StatusOr<HttpUrl> url = ParseHttpUrl(u);
    return url.ok() && (sockets || url->socket_path.empty());
  };
  const bool usable =
      !urls.empty() && urls.size() <= kMaxRemoteUrls && std::all_of(urls.begin(), urls.end(), good);
  if (usable) AddRemote(id, std::move(urls));
}

bool PeerCore::Identify(uint64_t sender) {
  {
    base::MutexLock lock(mutex);
    const bool known = peers.count(sender) != 0 || (peers.empty() && remotes.count(sender) != 0);
    if (!known) return false;
  }
  // At least half of the connections stay unidentified, so that MakeRoom finds one.
  const size_t all = accepted - unidentified.size();
  const size_t of_sender = identified_.count(sender) == 0 ? 0 : identified_[sender];
  const size_t most = options.max_connections;
  if (all >= most / 2 || of_sender >= std::max(kLeastConnectionsPerSender, most / 16)) return false;
  ++identified_[sender];
  return true;
}

void PeerCore::Forget(uint64_t sender) {
  const auto at = identified_.find(sender);
  if (--at->second == 0) identified_.erase(at);
}

bool PeerCore::MakeRoom() {
  if (accepted < options.max_connections) return true;
  if (unidentified.empty()) return false;
  // A follower of etcd opens a connection for each renewal, and repeats it after a failure. If the oldest one always
  // went, no request of a large burst would get its response. The younger half stays, because a member may be in it.
  auto chosen = unidentified.begin();
  for (size_t older = unidentified.size() / 2; older > 0 && (*chosen)->has_running_request(); --older) ++chosen;
  const std::shared_ptr<PeerConnection> closed = (*chosen)->shared_from_this();
  closed->Close(absl::ResourceExhaustedError("too many connections on the peer port"));
  return true;
}

void PeerCore::Deliver(std::vector<raftpb::Message>&& messages) {
  if (!running()) return;
  std::erase_if(messages, [this](const raftpb::Message& m) {
    if (m.to() == options.member_id && m.type() != raftpb::MsgSnap) return false;
    if (misdirected_log_.Allow(Now())) {
      KVD_LOG(kWarn, "dropped a message that is not for this member", {"local-member-id", member_hex},
              {"to", base::HexId(m.to())}, {"from", base::HexId(m.from())});
    }
    return true;
  });
  if (!messages.empty()) handler.OnMessages(std::move(messages));
}

void PeerCore::NotifyUnreachable(uint64_t peer) {
  if (running()) handler.OnUnreachable(peer);
}

void PeerCore::NotifyPeerStopped(uint64_t peer) {
  if (running()) handler.OnPeerStopped(peer);
}

void PeerCore::NotifyRemoved(uint64_t by) {
  if (running()) handler.OnRemoved(by);
}

void PeerCore::NotifyClusterMismatch(uint64_t by) {
  if (running()) handler.OnClusterMismatch(by);
}

void PeerCore::AddGreeting(uint64_t to, HttpFields& fields) const {
  if (!running()) return;
  if (const std::string greeting = handler.GreetingFor(to); !greeting.empty())
    fields.Add(kGreetingField, greeting);
}

absl::Status PeerCore::CheckGreeting(uint64_t from, const HttpFields& fields) const {
  if (!running()) return absl::UnavailableError("the member stops");
  return handler.OnGreeting(from, fields.Get(kGreetingField));
}

void PeerCore::AddRequestFields(uint64_t to, HttpFields& fields) const {
  AddGreeting(to, fields);
  fields.Add("X-Server-From", member_hex);
  fields.Add("X-Server-Version", options.server_version);
  fields.Add("X-Min-Cluster-Version", options.min_cluster_version);
  fields.Add("X-Etcd-Cluster-ID", cluster_hex);
  if (!options.peer_urls.empty()) fields.Add("X-PeerURLs", absl::StrJoin(options.peer_urls, ","));
}

std::string_view PeerCore::CheckCompatible(const HttpFields& fields) {
  std::pair<uint32_t, uint32_t> server, min_cluster, local_server, local_min;
  bool known = ParseMajorMinor(fields.Get("X-Server-Version"), &server) &&
               ParseMajorMinor(fields.Get("X-Min-Cluster-Version"), &min_cluster) &&
               ParseMajorMinor(options.server_version, &local_server) &&
               ParseMajorMinor(options.min_cluster_version, &local_min);
  if (!known || server < local_min || min_cluster > local_server) {
    if (version_log_.Allow(Now())) {
      KVD_LOG(kWarn, "failed version compatibility check", {"local-member-id", member_hex},
              {"remote-peer-server-name", fields.Get("X-Server-From")},
              {"remote-peer-server-version", fields.Get("X-Server-Version")},
              {"remote-peer-server-minimum-cluster-version", fields.Get("X-Min-Cluster-Version")});
    }
    return "incompatible version";
  }
  if (fields.Get("X-Etcd-Cluster-ID") != cluster_hex) {
    if (cluster_log_.Allow(Now())) {
      KVD_LOG(kWarn, "request cluster ID mismatch", {"local-member-id", member_hex},
              {"local-member-cluster-id", cluster_hex},
              {"remote-peer-server-name", fields.Get("X-Server-From")},
              {"remote-peer-cluster-id", fields.Get("X-Etcd-Cluster-ID")});
    }
    return "cluster ID mismatch";
  }
  return {};
}

}  // namespace kvd::net
