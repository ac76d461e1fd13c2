#include "server/api/lock_service.h"

#include <optional>
#include <string>
#include <string_view>

#include "server/api/lock_queue.h"
#include "v3lockpb/v3lock.pb.h"

namespace kvd::server {
namespace {

constexpr std::string_view kSessionExpired = "mutex: session is expired";

std::string EncodeLockResponse(const QueuePlace& place, const etcdserverpb::ResponseHeader& now) {
  v3lockpb::LockResponse response;
  *response.mutable_header() = now;
  response.set_key(place.key);
  return response.SerializeAsString();
}

}  // namespace

void LockService::Register(Handlers& handlers) {
  handlers.AddUnary("/v3lockpb.Lock/Unlock", As<v3lockpb::UnlockRequest>,
                    [this](const net::UnaryCall& call, const auto& request) {
                      LeaveQueue(gate_, call, request.key(), std::nullopt);
                    });
  handlers.AddUnary("/v3lockpb.Lock/Lock", As<v3lockpb::LockRequest>,
                    [this](const net::UnaryCall& call, const auto& request) {
                      EnterQueue(gate_, call,
                                 {request.name(), request.lease(), std::nullopt, kSessionExpired},
                                 EncodeLockResponse);
                    });
}

}  // namespace kvd::server
