// What a client trusts and shows under TLS.
//
// Thread-safety: a value.
#pragma once

#include <string>

namespace kvd::channel {

struct Credentials {
  // Whether to use TLS where the endpoint does not decide it: HOST:PORT and unix:PATH.
  bool tls = false;
  // PEM texts.
  std::string ca = {};           // empty: the CAs of the system
  std::string certificate = {};  // of the client, followed by its chain; empty: none
  std::string key = {};
  std::string more_system_cas = {};  // trusted beside those of the system, if `ca` is empty
  bool skip_verify = false;          // accept every certificate of a server
  // The server's certificate may be for this name in place of the endpoint's host.
  std::string other_name = {};
  // How error messages call the three texts.
  std::string ca_label = "the CA";
  std::string certificate_label = "the client certificate";
  std::string key_label = "the client key";
};

}  // namespace kvd::channel
