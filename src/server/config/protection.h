// Compares what the ports of a member demand with what its settings ask for. A setting that asks for TLS or for a
// certificate either has that effect, or is a reason to refuse the start.
//
// Thread-safety: functions of their arguments. Errors are in the results.
#pragma once

#include <string>
#include <vector>

#include "server/config/config.h"

namespace kvd::server {

// Whether the URLs with TLS refuse a client that has no certificate.
bool DemandsCertificate(const TlsConfig& tls);

// Adds to the problems and warnings of `settings`. `has_data`: whether the member has run before.
void CheckProtection(ParseResult& settings, bool has_data);

// As ParseCommandLine, but without variables, and without CheckProtection. It is for a caller that learns the ports or
// the data directory later, and then makes that check itself.
ParseResult ParseFlagsUnchecked(const std::vector<std::string>& args,
                                const HostAccess& host_access = SystemHostAccess());

}  // namespace kvd::server
