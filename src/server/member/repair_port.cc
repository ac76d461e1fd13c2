#include "server/member/repair_port.h"

#include <string_view>
#include <utility>

#include "base/strings.h"
#include "raftpb/raft.pb.h"
#include "server/node/peer_io.h"
#include "server/node/peer_paths.h"
#include "server/node/raft_messages.h"
#include "server/node/repair_request.h"

namespace kvd::server {

RepairPort::RepairPort(const PeerLink::Options& options, net::IoThread& io, base::Executor& files,
                       DatabaseRepair& disk)
    : tls_(options.tls),
      files_(files),
      disk_(disk),
      transport_(io, base::SystemClock(), TransportOptionsOf(options), *this) {
  // With status 404, another member that repairs itself would take this one for etcd.
  for (const std::string_view path : peer_path::kAll) {
    transport_.Handle(std::string(path), [](const net::PeerRequest&, net::PeerTransport::Respond respond) {
      net::PeerResponse response;
      response.status = repair_status::kNotNow;
      response.body = "it repairs its database";
      respond(std::move(response));
    });
  }
}

absl::Status RepairPort::Listen(const Urls& urls, RepairClient& client) {
  client_ = &client;
  for (const Url& url : urls) {
    const std::shared_ptr<const net::TlsContext> tls = url.IsSecure() ? tls_ : nullptr;
    const absl::Status status = url.IsUnix()
                                    ? transport_.ListenUnix(url.host + url.path, tls)
                                    : transport_.ListenPeer(url.Hostname(), url.Port(), tls).status();
    if (!status.ok()) {
      return {status.code(),
              base::StrCat("cannot listen for peers on ", url.ToString(), ": ", status.message())};
    }
  }
  return absl::OkStatus();
}

void RepairPort::Ask(std::vector<std::string> urls, PeerRequest request, PeerNetwork::Done done) {
  AskInTurn(transport_.http_client(), std::move(urls), std::move(request), std::move(done));
}

absl::StatusOr<std::unique_ptr<net::SnapshotSink>> RepairPort::OnSnapshot(raftpb::Message&& message) {
  if (!client_->expects_snapshot()) return absl::FailedPreconditionError("no snapshot is expected");
  return NewSnapshotSink(
      disk_.file_system(), files_, disk_.files(),
      [client = client_, snapshot = FromWire(std::move(message))](auto file, auto done) mutable {
        client->Receive(std::move(snapshot), std::move(file), std::move(done));
      });
}

}  // namespace kvd::server
