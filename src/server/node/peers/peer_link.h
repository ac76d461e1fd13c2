// The PeerNetwork of the process: etcd's peer protocol over sockets (net/peer/peer_transport.h), and the port
// on which the other members reach this one.
//
// Thread-safety: as PeerNetwork; Listen before the node starts. Ownership: borrows the receiver, the I/O
// thread and the executor for file work. Stop must be called before any of them is destroyed.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "net/listen_policy.h"
#include "server/node/peers/peer_network.h"

namespace kvd::base {
class Executor;
}  // namespace kvd::base
namespace kvd::net {
class AppendStats;
class IoThread;
struct PeerCounters;
class Routes;
class TlsContext;
}  // namespace kvd::net

namespace kvd::server {

class PeerLink final : public PeerNetwork {
 public:
  struct Options {
    uint64_t member_id = 0;
    uint64_t cluster_id = 0;
    std::string server_version;
    std::vector<std::string> peer_urls;
    base::Nanos read_timeout = std::chrono::seconds(5);
    base::Nanos write_timeout = std::chrono::seconds(5);
    std::shared_ptr<const net::TlsContext> tls;        // for https URLs; may be null if there are none
    size_t max_connections = 1024;                     // open at a time on the peer port
    size_t max_unidentified_bytes = size_t{64} << 20;  // of requests from unknown members
    size_t max_identified_bytes = size_t{64} << 20;    // of requests from members, or who says so
    bool check_client_address = true;  // the certificate of a peer must match the peer's address
    base::Nanos dial_timeout = std::chrono::seconds(2);
    net::ListenPolicy listen;
    std::shared_ptr<net::Routes> routes;  // null: connect directly
  };

  // `receiver` returns the node, which is made after the link. It is called only once the link accepts or has
  // peers.
  PeerLink(const Options& options, net::IoThread& io, base::Executor& files,
           std::function<PeerReceiver&()> receiver);
  ~PeerLink() override;

  // For a path that the node does not serve. Before Listen. `serve` runs on the thread of the sockets.
  void Handle(std::string_view path,
              std::function<void(const std::string& body, PeerReceiver::Respond)> serve);
  absl::StatusOr<uint16_t> Listen(std::string_view host, uint16_t port, bool secure = false);
  absl::Status ListenUnix(const std::string& path, bool secure = false);
  // Serves the addresses that Listen and ListenUnix have bound.
  void Accept();
  void Stop();

  void Send(std::vector<raft::Message> messages) override;
  void AddPeer(uint64_t id, std::vector<std::string> urls) override;
  void UpdatePeer(uint64_t id, std::vector<std::string> urls) override;
  void RemovePeer(uint64_t id) override;
  std::optional<base::Nanos> ActiveSince(uint64_t id) const override;
  bool HasOwnStream(uint64_t id) const override;
  // For the metrics. Nothing for an unknown peer.
  std::optional<net::PeerCounters> Counters(uint64_t id) const;
  const net::AppendStats& appends() const;
  void Ask(std::vector<std::string> urls, PeerRequest request, Done done) override;

 private:
  class Impl;
  std::unique_ptr<Impl> impl_;
};

}  // namespace kvd::server
