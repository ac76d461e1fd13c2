// The forms of sessions and claims that Client::Grant, Lock and Campaign use. Such a lease is renewed also
// after it may have expired, and is alive again if it has not.
//
// Thread-safety: thread-safe.
#pragma once

#include <chrono>
#include <memory>
#include <string_view>

#include "client/connection.h"
#include "client/lease_keeper.h"
#include "kvd/lease.h"

namespace kvd::embed {

Future<Result<std::unique_ptr<Session>>> OpenPatientSession(const std::shared_ptr<Connection>& connection,
                                                            std::chrono::seconds ttl,
                                                            const CallOptions& options);
Future<Result<std::unique_ptr<Claim>>> MakePatientClaim(const std::shared_ptr<Connection>& connection,
                                                        std::string_view name, std::string_view value,
                                                        const CallOptions& options,
                                                        const ClaimOptions& claim = {},
                                                        const std::optional<Term>& lease = std::nullopt);
// Renews the lease of a claim that this client has made. Lives as long as the claim.
const LeaseKeeper& KeeperOf(const Claim& claim);

}  // namespace kvd::embed
