#include "server/replica/fence.h"

#include "server/lease/lessor.h"
#include "server/requests/wire_codec.h"

namespace kvd::server {

std::string FenceGrantRequest(uint64_t member) {
  constexpr int64_t kTtlSeconds = 1'000'000'000;  // a fence must not expire
  std::string request;
  AppendInt64Field(request, 1, kTtlSeconds);
  AppendInt64Field(request, 2, FenceOf(member));
  return request;
}

std::string FenceRevokeRequest(uint64_t member) {
  std::string request;
  AppendInt64Field(request, 1, FenceOf(member));
  return request;
}

bool IsFenced(const Lessor& lessor, uint64_t member) {
  return lessor.Exists(FenceOf(member));
}

}  // namespace kvd::server
