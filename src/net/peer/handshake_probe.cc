#include "net/peer/handshake_probe.h"

#include <algorithm>
#include <chrono>
#include <utility>

#include "base/cause.h"
#include "net/client/tunnel.h"
#include "net/peer/peer_core.h"
#include "net/tls/tls_checks.h"

namespace kvd::net {
namespace {

constexpr base::Nanos kHandshakeInterval = std::chrono::seconds(30);
// The peer logs each refusal.
constexpr base::Nanos kHandshakeRetry = std::chrono::seconds(2);

}  // namespace

bool IsTlsRefusal(const absl::Status& result) {
  return absl::IsUnavailable(result) && !base::kConnectionRefused.Of(result) &&
         !base::kUnreachable.Of(result) && !kNoTunnel.Of(result);
}

void HandshakeProbe::RunIfDue(PeerCore& core, const std::string& url, base::Nanos now) {
  if (core.options.tls == nullptr || is_running_) return;
  const uint64_t version = FileVersion(*core.options.tls);
  if (std::exchange(file_version_, version) == version && now < due_) return;
  due_ = now + kHandshakeInterval;
  if (const absl::StatusOr<HttpUrl> parsed = ParseHttpUrl(url); !parsed.ok() || !parsed->Secure())
    return OnResult(absl::OkStatus(), now);
  is_running_ = true;
  // In TLS 1.3 only a response shows that the server has accepted the client.
  PeerRequest request;
  request.path = "/raft/probing";
  core.client.Call(
      url, request,
      {.connect_timeout = core.options.dial_timeout,
       .timeout = core.options.dial_timeout + core.options.read_timeout,
       .own_connection = true},
      [self = shared_from_this(), &clock = core.clock](const absl::StatusOr<PeerResponse>& response) {
        self->is_running_ = false;
        self->OnResult(response.status(), clock.Monotonic());
      });
}

void HandshakeProbe::OnResult(const absl::Status& result, base::Nanos now) {
  const bool is_refused = IsTlsRefusal(result);
  // A peer that stops breaks a connection too, but not the next one.
  const bool is_confirmed = std::exchange(has_failed_, is_refused) && is_refused;
  if (!result.ok()) due_ = std::min(due_, is_refused && !is_confirmed ? now : now + kHandshakeRetry);
  const base::MutexLock lock(mutex_);
  error_ = is_confirmed ? std::string(result.message()) : "";
}

std::string HandshakeProbe::error() const {
  const base::MutexLock lock(mutex_);
  return error_;
}

}  // namespace kvd::net
