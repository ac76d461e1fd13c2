#include "operator/address_network.h"

#include "base/check.h"

namespace kvd::sim {

AddressNetwork::AddressNetwork(World& world, base::Nanos max_delay)
    : world_(world), max_delay_(max_delay), random_(world.RandomFor("network")) {}

std::shared_ptr<void> AddressNetwork::Listen(const std::string& url, Listener listener) {
  const bool added = listeners_.emplace(url, std::move(listener)).second;
  KVD_CHECK(added, "one process listens at a URL");
  return {this, [url](AddressNetwork* network) { network->listeners_.erase(url); }};
}

const AddressNetwork::Listener* AddressNetwork::At(const std::string& url) const {
  const auto found = listeners_.find(url);
  return found == listeners_.end() ? nullptr : &found->second;
}

void AddressNetwork::Later(base::Task task) {
  world_.outside().PostAfter(UpTo(max_delay_, random_) + base::Nanos(1), std::move(task));
}

void AddressNetwork::Call(size_t from, const std::string& url, server::PeerRequest request, Done done) {
  const Done finish = [waiting = std::make_shared<Done>(std::move(done))](absl::StatusOr<Response> response) {
    if (*waiting != nullptr) std::exchange(*waiting, nullptr)(std::move(response));
  };
  const base::Executor::TimerId timer =
      world_.outside().PostAfter(request.timeout, [finish] { finish(absl::UnavailableError("timed out")); });
  const Done respond = [this, finish, timer](absl::StatusOr<Response> response) {
    Later([this, finish, timer, arrived = std::move(response)]() mutable {
      world_.outside().Cancel(timer);
      finish(std::move(arrived));
    });
  };
  Later([this, from, url, respond, sent = std::move(request)] {
    const Listener* listener = At(url);
    if (listener == nullptr) return respond(absl::UnavailableError("connection refused"));
    const size_t to = listener->machine;
    if (Loses(from, to)) return;
    listener->serve(sent, [this, from, to, respond](absl::StatusOr<Response> response) {
      if (!Loses(to, from)) respond(std::move(response));
    });
  });
}

void AddressNetwork::Heal() {
  cut_.clear();
  loss_ = 0;
}

}  // namespace kvd::sim
