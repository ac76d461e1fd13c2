// What the peer port of a running member (peer_link.h) and that of a member that repairs itself have in common.
//
// Thread-safety: the functions may be called from any thread. Ownership: they borrow their arguments until the
// sink is destroyed, or `done` is called.
#pragma once

#include <memory>
#include <string>
#include <vector>

#include "absl/functional/any_invocable.h"
#include "base/executor.h"
#include "base/file_system.h"
#include "net/peer/peer_transport.h"
#include "server/disk/snapshot_files.h"
#include "server/node/peer_link.h"

namespace kvd::server {

net::PeerTransportOptions TransportOptionsOf(const PeerLink::Options& options);

// As PeerNetwork::Ask.
void AskInTurn(net::HttpClient& client, std::vector<std::string> urls, PeerRequest request,
               PeerNetwork::Done done);

// Gets the complete file of a snapshot, and a function that sends the result to the sender.
using OnSnapshotFile =
    absl::AnyInvocable<void(std::shared_ptr<const SnapshotFiles::Temporary>, net::SnapshotSink::WriteDone)>;
// Writes an incoming snapshot to a new file of `snapshots`. The writes and `on_file` run on `files`.
std::unique_ptr<net::SnapshotSink> NewSnapshotSink(base::FileSystem& fs, base::Executor& files,
                                                   SnapshotFiles& snapshots, OnSnapshotFile on_file);

}  // namespace kvd::server
