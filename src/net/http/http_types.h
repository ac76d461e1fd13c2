// HTTP requests and responses as HttpClient sends and receives them, and as the peer port's handlers see
// them.
//
// Thread-safety: plain values, thread-compatible.
#pragma once

#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace kvd::net {

// Header fields in the order in which they are sent. Names are compared case-insensitively.
class HttpFields {
 public:
  using Field = std::pair<std::string, std::string>;

  void Add(std::string_view name, std::string_view value) { fields_.emplace_back(name, value); }
  // The value of the first field with this name; empty if there is none.
  std::string_view Get(std::string_view name) const;
  void Remove(std::string_view name);
  const std::vector<Field>& fields() const { return fields_; }

 private:
  std::vector<Field> fields_;
};

struct PeerRequest {
  std::string method = "GET";
  std::string path = "/";  // percent-decoded, without the query
  std::string query;       // still percent-encoded, without '?'
  HttpFields headers;
  std::string body;
  bool over_tls = false;                 // of a received request
  bool from_client_certificate = false;  // of a received request: TlsSession::Hosts::only_client
};

struct PeerResponse {
  int status = 200;
  HttpFields headers;
  std::string body;
};

}  // namespace kvd::net
