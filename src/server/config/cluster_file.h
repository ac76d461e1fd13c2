// The file of `kvutl init`, which is the same on all machines of a cluster (docs/production.md).
//
// Thread-safety: values, and functions of their arguments that may block. Errors: kInvalidArgument, with the path and the
// cause. No error has a part of a key.
#pragma once

#include <map>
#include <string>

#include "absl/status/statusor.h"
#include "net/tls/issuer.h"

namespace kvd::server {

inline constexpr char kUsualClusterFile[] = "/etc/kvd/cluster.yaml";

struct ClusterFile {
  // HOST or HOST:PORT. Peers use the port after that of clients.
  struct Address {
    std::string host;
    int port = 2379;

    std::string ClientUrl() const;
    std::string PeerUrl() const { return Address{host, port + 1}.ClientUrl(); }
  };
  struct Place {
    std::string name;
    Address address;
    std::string listen_host;
  };

  // Also kNotFound. Refuses a file that all users can read or write.
  static absl::StatusOr<ClusterFile> Read(const std::string& path);
  std::string Text() const;
  absl::Status AddFounder(const std::string& name, const std::string& address);
  // The founder with this name, or without a name the one with an address of this machine. Any other machine gets the
  // address from which it reaches the founders, also as its default name.
  absl::StatusOr<Place> FindOwn(const std::string& name) const;

  std::string token;
  std::map<std::string, Address> founders;
  std::map<std::string, std::string> settings;  // defaults of flags, by their names
  net::Issuer peer_ca, client_ca;
};

}  // namespace kvd::server
