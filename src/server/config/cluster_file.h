// The file of `kvutl init` (docs/production.md). Its members found the cluster, and lead a machine without data to it.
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
    friend bool operator==(const Address&, const Address&) = default;
  };
  using Members = std::map<std::string, Address>;  // by name

  // Also kNotFound. Refuses a file that all users can read or write.
  static absl::StatusOr<ClusterFile> Read(const std::string& path);
  std::string Text() const;
  // "CAs" and a short hash of their certificates. Each step of a rotation changes it.
  std::string NameOfCas() const;
  absl::Status AddMember(const std::string& name, const std::string& address);
  // Replaces `members`. The initial members stay in the setting initial-cluster, because the cluster's ID follows from them.
  absl::Status ListInstead(const Members& today);
  // As the value of --initial-cluster.
  static std::string InitialCluster(const Members& members);

  std::string token;
  Members members;                              // the initial members, unless `settings` has initial-cluster
  std::map<std::string, std::string> settings;  // defaults of flags, by their names
  net::Issuer peer_ca, client_ca;
};

}  // namespace kvd::server
