#include "server/membership/second_voter.h"

#include <string>
#include <vector>

#include "base/bytes.h"
#include "base/crc32c.h"

namespace kvd::server {
namespace {

uint64_t WithMark(const ClusterView& view, uint64_t id) {
  const uint64_t upper = id & ~uint64_t{UINT32_MAX};
  std::string facts;
  base::AppendBigEndian64(facts, upper);
  base::AppendBigEndian64(facts, view.local_id);
  base::AppendBigEndian64(facts, view.removed.size());
  return upper | base::Crc32c(0, facts);
}

bool IsLocalVoter(const ClusterView& view) {
  return view.Find(view.local_id) != nullptr && !view.IsLocalLearner();
}

std::vector<const Member*> OtherVoters(const ClusterView& view) {
  std::vector<const Member*> others;
  for (const auto& [id, member] : view.members) {
    if (id != view.local_id && !member.is_learner) others.push_back(&member);
  }
  return others;
}

}  // namespace

uint64_t MarkIfSecondVoter(const ClusterView& view, uint64_t id) {
  return IsLocalVoter(view) && OtherVoters(view).empty() ? WithMark(view, id) : id;
}

uint64_t UnstartedSecondVoter(const ClusterView& view) {
  const std::vector<const Member*> others = OtherVoters(view);
  if (!IsLocalVoter(view) || others.size() != 1 || others[0]->IsStarted()) return 0;
  const uint64_t id = others[0]->id;
  return id == WithMark(view, id) ? id : 0;
}

}  // namespace kvd::server
