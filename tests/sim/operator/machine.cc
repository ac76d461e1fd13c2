#include "operator/machine.h"

#include "absl/strings/str_cat.h"
#include "base/check.h"
#include "base/log.h"
#include "base/strings.h"

namespace kvd::sim {

Machine::Machine(const ProcessSurroundings& surroundings, size_t number)
    : surroundings_(surroundings),
      number_(number),
      name_(absl::StrCat("m", number)),
      random_(surroundings.network.world().RandomFor(name_)) {}

server::Config Machine::Settings() const {
  server::Config config = surroundings_.common;
  config.name = name_;
  config.advertise_peer_urls = {*server::ParseUrl(flags.url)};
  config.advertise_client_urls = {*server::ParseUrl(absl::StrCat("http://", name_, ".invalid:2379"))};
  config.initial_cluster = flags.initial_cluster;
  if (!config.cluster_file.empty()) {
    for (const auto& [name, urls] :
         server::ParseInitialCluster(flags.initial_cluster).value_or(server::UrlsMap()))
      config.listed_peers.push_back(server::Join(urls));
  }
  config.initial_cluster_token = flags.token;
  config.initial_cluster_state = flags.state;
  config.force_new_cluster = flags.force_new_cluster;
  if (flags.despite_leader) config.skip_start_checks = {"leader"};
  config.read_replica = flags.read_replica;
  return config;
}

void Machine::Start(const StartObstacle& obstacle) {
  KVD_CHECK(process_ == nullptr, "a machine has one process");
  surroundings_.network.world().Note(absl::StrCat(name_, " starts at ", flags.url));
  started_as_suspect_ = care.suspect;
  process_ =
      std::make_unique<MemberProcess>(surroundings_, number_, Settings(), *disk_, obstacle, random_.Next());
}

void Machine::Kill() {
  if (process_ != nullptr) surroundings_.network.world().Note(absl::StrCat(name_, " is down"));
  process_.reset();
}

void Machine::LosePower() {
  Kill();
  disk_->LosePower(random_);
}

std::optional<Machine::Exit> Machine::Reap() {
  if (process_ == nullptr || !process_->end()) return std::nullopt;
  const Exit exit{*process_->end(), started_as_suspect_};
  last_error_ = exit.end.why;
  surroundings_.network.world().Note(absl::StrCat(name_, " exits: ", last_error_.ToString()));
  process_.reset();
  if (exit.end.kind == MemberProcess::End::Kind::kPowerLoss) disk_->LosePower(random_);
  return exit;
}

server::Node* Machine::serving() const {
  server::Node* const running = node();
  const bool serves = running != nullptr && process_->ready() &&
                      (flags.read_replica || !running->own_membership().is_learner());
  return serves ? running : nullptr;
}

std::string Machine::Describe() const {
  if (node() == nullptr) {
    return absl::StrCat(name_, has_process() ? " starts" : " is down", " (", last_error_.message(), ")");
  }
  const server::RaftDriver::State state = node()->replica().state();
  return absl::StrCat(name_, " is ", base::HexId(node()->member_id()), " in history ", base::HexId(epoch()),
                      serving() != nullptr ? ", serves" : ", does not serve", ", has ",
                      node()->cluster().View()->members.size(), " members and the leader ",
                      base::HexId(state.leader), " in term ", uint64_t{state.term}, ", last index ",
                      uint64_t{state.last_index});
}

}  // namespace kvd::sim
