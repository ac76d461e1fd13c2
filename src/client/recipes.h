// What kvctl's commands `lock` and `elect` need of a claim, beyond the public API.
//
// Thread-safety: thread-safe.
#pragma once

#include <memory>
#include <string_view>

#include "client/connection.h"
#include "client/lease_keeper.h"
#include "kvd/lease.h"

namespace kvd::embed {

// As AsyncClient::Elect with keep_renewing, on a lease that the caller has granted.
Future<Result<std::unique_ptr<Claim>>> ClaimWithLease(const std::shared_ptr<Connection>& connection,
                                                      std::string_view name, std::string_view value,
                                                      const Term& lease, const CallOptions& options);
// Renews the lease of a claim that this client has made. Lives as long as the claim.
const LeaseKeeper& KeeperOf(const Claim& claim);

}  // namespace kvd::embed
