#include "sim_network.h"

#include <chrono>
#include <functional>
#include <memory>
#include <utility>

#include "base/check.h"
#include "base/strings.h"
#include "raft_checker.h"
#include "snapshot_bytes.h"

namespace kvd::sim {

using server::SnapshotTransfer;

namespace {

// The busiest members of runs without a loop send about 20,000.
constexpr uint64_t kMostMessagesPerSecond = 200'000;

// The asker learns that the connection is lost if the member that it has asked ends before it answers.
struct Connection {
  explicit Connection(std::function<void(absl::StatusOr<server::PeerAnswer>)> to_asker)
      : back(std::move(to_asker)) {}
  ~Connection() {
    if (!answered) back(absl::UnavailableError("connection lost"));
  }
  const std::function<void(absl::StatusOr<server::PeerAnswer>)> back;
  bool answered = false;
};

}  // namespace

void SimCluster::Network::Later(base::Task task, base::Nanos more) {
  auto spread = static_cast<uint64_t>((cluster_.max_delay_ - cluster_.min_delay_).count());
  base::Nanos delay = cluster_.min_delay_ + base::Nanos(cluster_.network_random_.Below(spread + 1) + 1);
  cluster_.wire_->PostAfter(delay + more, std::move(task));
}

void SimCluster::Network::CheckForLoop(const raft::Message& message) {
  const base::Nanos now = cluster_.scheduler_.clock().Monotonic();
  if (now >= counted_until_) {
    counted_until_ = now + std::chrono::seconds(1);
    sent_ = 0;
  }
  if (++sent_ <= kMostMessagesPerSecond) return;
  const std::string loop = base::StrCat("a loop of messages: member ", self_, " has sent ", sent_,
                                        " within a second, the last a ", raft::MessageTypeName(message.type));
  base::CheckFailed(__FILE__, __LINE__, "sent_ <= kMostMessagesPerSecond", loop.c_str());
}

void SimCluster::Network::Send(std::vector<raft::Message> messages) {
  if (!cluster_.alive(self_)) return;
  base::Random& random = cluster_.network_random_;
  for (raft::Message& message : messages) {
    CheckForLoop(message);
    if (cluster_.options_.checker != nullptr) cluster_.options_.checker->OnSend(message);
    std::optional<size_t> to = cluster_.SlotOf(message.to);
    if (!to) continue;
    if (!cluster_.members_[self_].takes_bound_proposals) message.vote = raft::kNoNode;
    if (message.type == raft::MessageType::kProp && message.term != 0 &&
        !cluster_.members_[*to].takes_bound_proposals)
      continue;
    if (message.type == raft::MessageType::kSnap) {
      SendSnapshot(*to, std::move(message));
      continue;
    }
    if (cluster_.Cut(self_, *to) || random.Chance(cluster_.loss_)) {
      // The sender sometimes notices that the message was lost.
      if (random.Chance(0.2)) cluster_.node(self_).OnUnreachable(message.to);
      continue;
    }
    bool again = message.type != raft::MessageType::kProp && random.Chance(cluster_.duplicate_);
    if (again) Deliver(*to, message);
    const auto echo_delay = static_cast<uint64_t>(cluster_.options_.read_echo_delay.count());
    if (echo_delay > 0 && message.type == raft::MessageType::kReadIndexResp)
      Deliver(*to, message, base::Nanos(random.Below(echo_delay)));
    Deliver(*to, std::move(message));
  }
}

void SimCluster::Network::Deliver(size_t to, raft::Message message, base::Nanos more) {
  auto arrive = [this, to, from = cluster_.id(self_), life = cluster_.life(self_),
                 greeting = cluster_.node(self_).GreetingFor(message.to),
                 message = std::move(message)]() mutable {
    if (!cluster_.alive(to) || cluster_.Cut(self_, to) || cluster_.members_[to].id != message.to) return;
    if (!cluster_.node(to).OnGreeting(from, greeting).ok()) {
      // The refusal has the receiver's greeting.
      if (!Same(self_, life) || cluster_.Cut(to, self_)) return;
      return cluster_.node(self_).OnGreeting(message.to, cluster_.node(to).GreetingFor(from)).IgnoreError();
    }
    std::vector<raft::Message> one;
    one.push_back(std::move(message));
    cluster_.node(to).OnMessages(std::move(one));
  };
  Later(std::move(arrive), more);
}

// The other member may run again by then, so the report can be wrong.
void SimCluster::Network::ReportRefusal(size_t stopped) {
  auto report = [this, stopped, life = cluster_.life(self_)] {
    if (!Same(self_, life) || cluster_.Cut(self_, stopped) || cluster_.Cut(stopped, self_)) return;
    cluster_.node(self_).OnPeerStopped(cluster_.id(stopped));
  };
  Later(std::move(report), cluster_.max_delay_);
}

std::optional<base::Nanos> SimCluster::Network::ActiveSince(uint64_t id) const {
  std::optional<size_t> slot = cluster_.SlotOf(id);
  if (!slot || !cluster_.alive(*slot) || cluster_.Cut(self_, *slot) || cluster_.Cut(*slot, self_))
    return std::nullopt;
  return base::Nanos(1);
}

void SimCluster::Network::Ask(std::vector<std::string> urls, server::PeerRequest request, Done done) {
  size_t to = 0;
  while (to < cluster_.members_.size() && cluster_.members_[to].peer_urls != urls) ++to;
  // Messages and snapshots go by ID, so a member also has the URLs that a client has given it.
  if (to == cluster_.members_.size()) {
    for (const server::Member& member : cluster_.node(self_).cluster().View()->Members()) {
      if (member.peer_urls == urls) to = cluster_.SlotOf(member.id).value_or(to);
    }
  }
  if (to == cluster_.members_.size()) return done(absl::UnavailableError("no such member"));
  uint64_t asker = cluster_.life(self_);
  // Delivers the answer or the error, if the asking process still runs.
  auto back = [this, asker,
               done = std::make_shared<Done>(std::move(done))](absl::StatusOr<server::PeerAnswer> answer) {
    Later([this, asker, done, answer = std::move(answer)]() mutable {
      if (Same(self_, asker)) (*done)(std::move(answer));
    });
  };
  base::Random& random = cluster_.network_random_;
  if (cluster_.Cut(self_, to) || random.Chance(cluster_.loss_))
    return back(absl::UnavailableError("cut off"));
  Later([this, to, request = std::move(request), back]() mutable {
    if (!cluster_.alive(to) || cluster_.Cut(self_, to)) return back(absl::UnavailableError("not there"));
    auto connection = std::make_shared<Connection>(back);
    cluster_.node(to).OnRequest(request, [this, to, connection](server::PeerAnswer answer) {
      if (!cluster_.alive(to) || cluster_.Cut(to, self_)) return;
      connection->answered = true;
      connection->back(std::move(answer));
    });
  });
}

void SimCluster::Network::SendSnapshot(size_t to, raft::Message message) {
  uint64_t id = message.to;
  cluster_.node(self_).snapshots().Make(std::move(message),
                                        [this, to, id](absl::StatusOr<SnapshotTransfer::Outgoing> file) {
                                          if (!file.ok())
                                            return cluster_.node(self_).snapshots().OnSent(id, false);
                                          uint64_t life = cluster_.life(self_);
                                          auto arrive = [this, to, life, file = *std::move(file)]() mutable {
                                            if (Same(self_, life)) TransferSnapshot(to, std::move(file));
                                          };
                                          Later(std::move(arrive), cluster_.snapshot_time_);
                                        });
}

// Copies the image of the sender's store to the receiver's disk.
void SimCluster::Network::TransferSnapshot(size_t to, SnapshotTransfer::Outgoing file) {
  SnapshotTransfer& sender = cluster_.node(self_).snapshots();
  base::Random& random = cluster_.network_random_;
  uint64_t id = file.message.to;
  if (!cluster_.alive(to) || cluster_.Cut(self_, to) || cluster_.members_[to].id != id ||
      random.Chance(cluster_.loss_)) {
    return sender.OnSent(id, false);
  }
  absl::StatusOr<std::string> bytes = ReadImage(file);
  if (!bytes.ok()) {
    KVD_CHECK(!cluster_.node(self_).store().damage().empty() || cluster_.members_[self_].dying,
              "a snapshot of an intact store can be read");
    return sender.OnSent(id, false);
  }
  if (cluster_.damage_snapshots_ > 0 && !bytes->empty()) {
    --cluster_.damage_snapshots_;
    // Half of the senders act as etcd's members, which send no checksum. Without one only a malformed file is
    // detected.
    if (random.Chance(0.5)) {
      size_t at = random.Below(bytes->size());
      for (int tries = 0; (*bytes)[at] == 0 && tries < 1000; ++tries) at = random.Below(bytes->size());
      (*bytes)[at] ^= 1;  // most of a small database is unused zeros
    } else {
      if (!file.membership.empty()) file.message.context.clear();
      bytes->resize(bytes->size() / 2);
    }
  }
  SnapshotTransfer& receiver = cluster_.node(to).snapshots();
  SnapshotTransfer::Incoming incoming{std::move(file.message)};
  const bool breaks = random.Chance(cluster_.loss_);
  if (breaks) bytes->resize(random.Below(bytes->size() + 1));
  if (!receiver.Write(incoming, *bytes).ok() || breaks) return sender.OnSent(id, false);
  uint64_t life = cluster_.life(self_);
  auto answered = std::make_shared<bool>(false);
  AwaitSnapshotAnswer(id, life, to, cluster_.life(to), answered);
  receiver.Receive(std::move(incoming), [this, id, to, life, answered](const absl::Status& received) {
    *answered = true;
    if (received.ok()) ++cluster_.members_[to].snapshots_received;
    if (received.ok() && cluster_.on_snapshot_received_) cluster_.on_snapshot_received_(to);
    Later([this, id, life, ok = received.ok()] {
      if (Same(self_, life)) cluster_.node(self_).snapshots().OnSent(id, ok);
    });
  });
}

void SimCluster::Network::AwaitSnapshotAnswer(uint64_t id, uint64_t life, size_t to,
                                              uint64_t life_of_receiver,
                                              std::shared_ptr<const bool> answered) {
  cluster_.wire_->PostAfter(std::chrono::seconds(1), [this, id, life, to, life_of_receiver, answered] {
    if (*answered || !Same(self_, life)) return;
    if (Same(to, life_of_receiver)) return AwaitSnapshotAnswer(id, life, to, life_of_receiver, answered);
    cluster_.node(self_).snapshots().OnSent(id, false);
  });
}

}  // namespace kvd::sim
