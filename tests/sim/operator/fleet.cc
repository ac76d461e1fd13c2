#include "operator/fleet.h"

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "base/check.h"

namespace kvd::sim {
namespace {

using std::chrono::milliseconds;

server::Config DrawSettings(base::Random& random) {
  server::Config config = server::DefaultConfig();
  config.data_dir = "/data";
  // No simulated member opens a socket.
  config.listen_peer_urls.clear();
  config.listen_client_urls.clear();
  config.features.initial_corrupt_check = false;
  config.heartbeat_interval_ms = 200;
  config.election_timeout_ms = 1000;
  config.initial_cluster_state =
      random.Chance(0.35) ? server::ClusterState::kAuto : server::ClusterState::kNew;
  if (random.Chance(0.3)) {
    config.snapshot_count = 10;
    config.snapshot_catchup_entries = 5;
  }
  if (random.Chance(0.3)) {
    config.backup_to = absl::StrCat("file://", kArchiveDirectory);
    config.backup_sync_interval = std::chrono::seconds(1);
  }
  // Machine::Settings fills the list.
  if (config.initial_cluster_state == server::ClusterState::kAuto && random.Chance(0.5))
    config.cluster_file = "cluster.yaml";
  return config;
}

size_t DrawSize(base::Random& random) {
  const uint64_t dice = random.Below(20);
  return dice == 0 ? 1 : dice < 3 ? 5 : 3;
}

}  // namespace

Fleet::Fleet(World& world)
    : network_(world, milliseconds(world.RandomFor("delay").Chance(0.3) ? 40 : 3)),
      ledger_(world),
      surroundings_{network_, archive_, {}, 0} {
  base::Random random = world.RandomFor("fleet");
  surroundings_.common = DrawSettings(random);
  KVD_CHECK(archive_.CreateDirs(kArchiveDirectory).ok(), "an empty file system takes a directory");
  // The scheduler begins in 2023, and a recovery takes such a clock for a wrong one.
  if (world.RandomFor("clock").Chance(0.8)) world.scheduler().StepWallClock(std::chrono::years(4));
  const size_t size = DrawSize(random);
  for (size_t i = 0; i < size; ++i) machines_.emplace_back(surroundings_, i).flags.url = NewUrl();
  for (Machine& machine : machines_) SetInitialMemberFlags(machine, "first");
  world.Note(absl::StrCat(size, " machines", is_auto() ? ", state auto" : "",
                          has_cluster_file() ? ", a cluster file" : "", has_archive() ? ", an archive" : ""));
}

std::string Fleet::NewUrl() {
  return absl::StrCat("http://192.0.2.", ++urls_, ":2380");
}

std::string Fleet::InitialCluster() const {
  return absl::StrJoin(machines_, ",", [](std::string* out, const Machine& machine) {
    absl::StrAppend(out, machine.name(), "=", machine.flags.url);
  });
}

void Fleet::SetInitialMemberFlags(Machine& machine, const std::string& token) const {
  machine.flags.initial_cluster = InitialCluster();
  machine.flags.token = token;
  machine.flags.state = surroundings_.common.initial_cluster_state;
}

void Fleet::ChooseFounding() {
  surroundings_.founding = ledger_.Choose({.inherited = {}, .repeats_from = 0});
}

void Fleet::RecordEpochs() {
  for (Machine& machine : machines_) ledger_.OnEpoch(machine.name(), machine.epoch(), machine.disk().choice);
}

bool Fleet::Serves(const Machine& machine) const {
  return machine.serving() != nullptr && ledger_.ChoiceOf(machine.epoch()) == wanted_;
}

std::string Fleet::Describe() const {
  return absl::StrJoin(machines_, "; ",
                       [](std::string* out, const Machine& machine) { out->append(machine.Describe()); });
}

}  // namespace kvd::sim
