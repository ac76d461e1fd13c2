// The metrics of the limits for prefixes and users. They name tenants, so they depend on who asks.
//
// Thread-safe.
#pragma once

#include <string>

#include "server/auth/caller.h"

namespace kvd::net {
class HttpCall;
}

namespace kvd::server {

class Gate;

// The user of the request's token, else that of its certificate where net::CertificateUser lets it count.
Caller ScraperOf(const Gate& gate, const net::HttpCall& call);
// In Prometheus's text format: the limits that KeyGate::Limits shows to the caller.
std::string LimitMetrics(Gate& gate, const Caller& caller);

}  // namespace kvd::server
