#include "server/node/known_differences.h"

#include <algorithm>

#include "base/log.h"
#include "base/strings.h"

namespace kvd::server {

void KnownDifferences::Record(uint64_t member, const StateDigest& own, const StateDigest& theirs,
                              base::Nanos now) {
  if (own != theirs) {
    const auto [known, is_new] = differences_.try_emplace(member, Difference{.index = own.index});
    known->second.last_found = now;
    if (!is_new) return;
    KVD_LOG(kWarn, "the digest of a member differs from that of this member", {"member", base::HexId(member)},
            {"index", own.index}, {"parts", DifferentParts(own, theirs)});
  } else if (const Difference* known = Of(member); known != nullptr && own.index >= known->index) {
    Forget(member);
    KVD_LOG(kInfo, "the digest of a member is equal again", {"member", base::HexId(member)});
  }
}

void KnownDifferences::ForgetRemovedMembers(const ClusterView& view) {
  std::erase_if(differences_, [&view](const auto& known) { return view.Find(known.first) == nullptr; });
}

void KnownDifferences::OverruleAll() {
  for (auto& [member, difference] : differences_) difference.overruled = true;
}

const KnownDifferences::Difference* KnownDifferences::Of(uint64_t member) const {
  const auto found = differences_.find(member);
  return found == differences_.end() ? nullptr : &found->second;
}

uint64_t KnownDifferences::HighestIndex() const {
  uint64_t highest = 0;
  for (const auto& [member, difference] : differences_) highest = std::max(highest, difference.index);
  return highest;
}

}  // namespace kvd::server
