#include "server/node/handover/next_leader.h"

#include <algorithm>
#include <tuple>

#include "kvdpb/care.pb.h"

namespace kvd::server {

uint64_t ChooseNextLeader(std::span<const NextLeader> voters) {
  const auto best = std::ranges::max_element(voters, {}, [](const NextLeader& voter) {
    return std::tuple(voter.fitness < kvdpb::Report::UNABLE, !voter.failed, -int64_t{voter.fitness},
                      voter.serves, voter.keeps_up, voter.responds, voter.archives, voter.priority,
                      -voter.connected_since.count());
  });
  return best == voters.end() ? 0 : best->id;
}

}  // namespace kvd::server
