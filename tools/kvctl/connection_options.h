// Translates between kvctl's flags and src/client/channel.
//
// Thread-safety: functions of their arguments, the files that these name, and the environment.
#pragma once

#include <string>

#include "absl/status/statusor.h"
#include "client/channel/connector.h"
#include "options.h"

namespace kvd::ctl {

// Whether HOST:PORT, without a scheme, is used only with TLS.
bool DemandsTls(const GlobalOptions& options);

// Reads the certificates and the proxy variables. Errors: kInvalidArgument for a file that cannot be read.
absl::StatusOr<channel::Options> ConnectionOptions(const GlobalOptions& options);

// The text of the fault, and the flag that helps.
std::string WithAdvice(const channel::Fault& fault, const GlobalOptions& options);

}  // namespace kvd::ctl
