#include "embed/direct_reads.h"

#include <boost/system/system_error.hpp>
#include <chrono>
#include <cstdint>
#include <utility>

#include "base/strings.h"
#include "client/connection.h"
#include "common/formats/service_phase.h"

namespace kvd::embed {
namespace {

// Python handles signals this often while it waits.
constexpr std::chrono::milliseconds kLongestAttempt{100};
// After a failed attempt, so that few reads are made twice while the serving process is slow or absent.
constexpr std::chrono::seconds kRestOfAttempts{1};

}  // namespace

DirectReads::DirectReads(int directory) : url_(base::StrCat("unix:///proc/self/fd/", directory, "/socket")) {}

std::optional<Result<std::string>> DirectReads::Try(const Request& request) {
  const std::unique_lock lock(mutex_, std::try_to_lock);
  const Time now = Now();
  // Half of the time is left for the repetition, which also finds out why a read is late.
  if (!lock || now < rests_until_ || request.limit.deadline < now + 2 * kLongestAttempt) return std::nullopt;
  if (connection_ != nullptr || Connect(kLongestAttempt)) {
    net::GrpcConnection::Metadata metadata = {{kFailsOverKey, "true"}};
    if (!request.token.empty()) metadata.emplace_back("token", request.token);
    absl::StatusOr<std::string> response =
        connection_->Unary(request.method.name, metadata, *request.message, now + kLongestAttempt - Now());
    if (response.ok()) return *std::move(response);
    if (Status error = FromAbsl(response.status()); !IsTransient(error) && IsErrorOfMember(error.message()))
      return error;
  }
  RestUntil(Now() + kRestOfAttempts);
  return std::nullopt;
}

bool DirectReads::Connect(base::Nanos timeout) {
  try {
    loop_ = std::make_unique<net::BlockingLoop>();
    auto made = net::GrpcConnection::Connect(
        *loop_, url_, {.dial_timeout = timeout, .max_message_bytes = INT32_MAX, .repeats_calls = true});
    if (made.ok()) connection_ = *std::move(made);
  } catch (const boost::system::system_error&) {  // Asio has got no file descriptor
    return false;
  }
  return connection_ != nullptr;
}

void DirectReads::RestUntil(Time end) {
  rests_until_ = end;
  connection_ = nullptr;
  loop_ = nullptr;
}

void DirectReads::Stop() {
  const std::lock_guard lock(mutex_);
  RestUntil(Time::max());
}

}  // namespace kvd::embed
