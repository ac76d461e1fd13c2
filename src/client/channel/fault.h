// Why an endpoint cannot be used.
//
// Thread-safety: a value.
#pragma once

#include <string>

namespace kvd::channel {

struct Fault {
  // For programs that add advice in their own terms, such as the name of a flag.
  enum class Kind {
    kOther,      // nothing shows that a member runs there
    kUncertain,  // the port accepts connections and gives no response, or a proxy or name server fails
    kRespondsToTest,
    kWantsTls,
    kHasNoTls,
    kPeerPort,
    kServerCertificate,         // the client refuses it
    kDemandsClientCertificate,  // and the client has none
    kRefusesClientCertificate,
  };

  Kind kind = Kind::kOther;
  std::string text;  // "Connection refused", "this port wants TLS"; without the endpoint
};

}  // namespace kvd::channel
