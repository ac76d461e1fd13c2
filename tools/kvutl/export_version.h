// The cluster version in an export. etcd exits at a version above its own: in its database, in an entry of its log, or
// as the target of a downgrade. Apart from these, etcd 3.5 to 3.7 have the same format (ETCD:
// server/storage/schema/schema.go).
//
// Thread-safety: functions of their arguments.
#pragma once

#include <memory>
#include <vector>

#include "server/membership/version.h"
#include "storage/store.h"
#include "wal/wal.h"

namespace kvd::utl {

// The oldest etcd that fits the cluster's version after the whole `log`.
server::Version OldestEtcdFor(const storage::Store& store, const std::vector<wal::Entry>& log);

// The same records or entries, without a version above `limit`.
std::unique_ptr<storage::StoreImage> LimitVersion(std::unique_ptr<storage::StoreImage> image,
                                                  const server::Version& limit);
std::vector<wal::Entry> LimitVersion(std::vector<wal::Entry> entries, const server::Version& limit);

}  // namespace kvd::utl
