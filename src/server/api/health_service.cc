#include "server/api/health_service.h"

#include <memory>
#include <string>
#include <utility>

#include "server/api/call_helpers.h"
#include "server/api/lasting_streams.h"
#include "server/requests/wire_codec.h"

namespace kvd::server {
namespace {

constexpr uint64_t kServing = 1;
constexpr uint64_t kNotServing = 2;
constexpr uint64_t kServiceUnknown = 3;

std::string HealthResponse(uint64_t status) {
  std::string out;
  AppendUint64Field(out, 1, status);
  return out;
}

// HealthCheckRequest{service = 1}. "", the whole server, has a status, as in etcd. So has kKvdHealthService.
bool HasStatus(std::string_view request) {
  std::string_view service;
  FieldReader fields(request);
  while (fields.Next()) {
    if (fields.field() == 1) service = fields.bytes();
  }
  return service.empty() || service == kKvdHealthService;
}

// A watch of the status, which never changes.
class HealthWatch final : public net::StreamHandler, public LastingStreams::Stream {
 public:
  explicit HealthWatch(std::shared_ptr<net::StreamCall> call) : call_(std::move(call)) {}
  void OnMessage(std::string_view) override {}
  void OnHalfClose() override {}
  void OnClosed() override {}
  void OnStop() override { Finish(*call_, Error::kStopped); }

 private:
  const std::shared_ptr<net::StreamCall> call_;
};

}  // namespace

void HealthService::Register(Handlers& handlers) {
  handlers.AddUnary("/grpc.health.v1.Health/Check", AsBytes,
                    [this](const net::UnaryCall& call, std::string_view request) {
                      if (!HasStatus(request))
                        return call.Fail(net::StatusCode::kNotFound, "unknown service");
                      const MemberHealth health = gate_.maintenance().Health();
                      const bool serves = gate_.phase() == Gate::Phase::kServing &&
                                          health.log_failure.empty() && health.leader_failure.empty();
                      call.Reply(HealthResponse(serves ? kServing : kNotServing));
                    });
  handlers.AddServerStream("/grpc.health.v1.Health/Watch", AsBytes,
                           [this](const Handlers::Stream& call, std::string_view request, const Caller&) {
                             call->Write(HealthResponse(HasStatus(request) ? kServing : kServiceUnknown));
                             auto watch = std::make_shared<HealthWatch>(call);
                             lasting_.Add(watch);
                             return watch;
                           });
}

}  // namespace kvd::server
