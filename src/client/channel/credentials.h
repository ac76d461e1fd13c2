// What a client trusts and shows under TLS.
//
// Thread-safety: a value.
#pragma once

#include <string>

#include "absl/status/status.h"

namespace kvd::channel {

struct Pem {
  std::string label;  // in error messages
  std::string text = {};
  std::string path = {};  // absolute; empty if the text is not from a file that can be read again

  // The file may be a pipe, as in --key <(command). An empty `file` changes nothing. Errors: kInvalidArgument.
  absl::Status Read(const std::string& option, const std::string& file);
  // Takes the present contents of the file, if it has any. Returns whether they have changed.
  bool Reread();
};

struct Credentials {
  // Whether to use TLS where the endpoint does not decide it: HOST:PORT and unix:PATH.
  bool tls = false;
  Pem ca = {"the CA"};                           // empty: the CAs of the system
  Pem certificate = {"the client certificate"};  // followed by its chain; empty: none
  Pem key = {"the client key"};
  Pem more_system_cas = {};  // trusted beside those of the system, if `ca` is empty
  bool skip_verify = false;  // accept every certificate of a server
  // The server's certificate may be for this name in place of the endpoint's host.
  std::string other_name = {};
  // It must be for this name, which the client also asks for.
  std::string server_name = {};
};

}  // namespace kvd::channel
