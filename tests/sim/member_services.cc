#include "member_services.h"

#include <string>

#include "base/random.h"

namespace kvd::sim {
namespace {

// ServiceOptions::random is a plain function, so its state is global.
base::Random& Secrets() {
  static base::Random secrets(1);
  return secrets;
}

// The cheapest hashes: the simulation does not attack them.
constexpr int kBcryptCost = 4;

}  // namespace

MemberServices::MemberServices(server::NodeWithFeatures& node, base::Executor& io, base::Executor& lists,
                               base::Executor& passwords)
    : io_(io),
      gate_(node),
      services_(gate_, {node.executors().background, lists, passwords},
                {.settings = {.features = {}, .bcrypt_cost = kBcryptCost},
                 .random = [] { return Secrets().Next(); }}) {
  services_.Register(methods_);
}

void MemberServices::SeedSecrets(uint64_t seed) {
  Secrets() = base::Random(seed).Split("secrets");
}

void MemberServices::Start(const std::shared_ptr<support::FakeUnaryCall>& call) {
  io_.Post([this, call] {
    if (!call->cancelled()) call->Start(methods_);
  });
}

void MemberServices::Start(const std::shared_ptr<support::FakeStreamCall>& call, std::string_view request) {
  io_.Post([this, call, request = std::string(request)] {
    if (!call->cancelled()) call->Start(methods_, request);
  });
}

}  // namespace kvd::sim
