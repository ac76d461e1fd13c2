#include "server/recovery/succession.h"

#include <algorithm>
#include <span>
#include <string>

#include "server/recovery/replay/restored_revision.h"
#include "server/replica/succession_row.h"
#include "storage/store.h"

namespace kvd::server {
namespace {

// Of the first stretch, only the revisions after `parted` count.
int64_t WritesIn(std::span<const kvdpb::Stretch> lineage, int64_t parted) {
  int64_t writes = std::max<int64_t>(lineage.front().last() - parted, 0);
  for (const kvdpb::Stretch& later : lineage.subspan(1))
    writes += std::max<int64_t>(later.last() - later.first(), 0);
  return writes;
}

}  // namespace

Succession SuccessionIn(const storage::Store& store, uint64_t cluster_id) {
  std::string bytes;
  Succession succession;
  const bool is_own = store.GetTable(storage::Table::kCluster, kSuccessionKey, &bytes) &&
                      succession.ParseFromString(bytes) && succession.cluster_id() == cluster_id;
  return is_own ? succession : Succession();
}

std::set<uint64_t> SupersededIn(const Succession& succession) {
  std::set<uint64_t> epochs(succession.superseded().begin(), succession.superseded().end());
  for (const Succession::Claim& claim : succession.claims()) epochs.insert(claim.history());
  return epochs;
}

bool Supersedes(const Succession& succession, uint64_t epoch) {
  return SupersededIn(succession).contains(epoch);
}

void AddFormerMembers(const FailoverRecord& record, Succession& succession) {
  const auto add = [](auto& list, const auto& value) {
    if (std::find(list.begin(), list.end(), value) == list.end()) *list.Add() = value;
  };
  for (const FailoverRecord::Former& former : record.former()) {
    if (former.history() != 0 && !Supersedes(succession, former.history()))
      succession.add_superseded(former.history());
    const bool survives = former.survives() && former.history() == record.former().rbegin()->history();
    if (survives) succession.set_survivors_history(former.history());
    for (const std::string& url : former.peer_urls()) {
      add(*succession.mutable_peer_urls(), url);
      if (survives) add(*succession.mutable_survivor_urls(), url);
    }
  }
}

// A forced copy inherits the record of the epoch that it continues, so its stretch includes the writes of
// that one.
std::vector<kvdpb::Stretch> LineageOf(const kvdpb::Standing& member) {
  const Succession& succession = member.succession();
  const int dropped = std::max(succession.ancestors_size() + 1 - kMostEpochs, 0);
  std::vector<kvdpb::Stretch> lineage(succession.ancestors().begin() + dropped, succession.ancestors().end());
  kvdpb::Stretch& own = lineage.emplace_back();
  own.set_history(member.history());
  own.set_first(succession.first_revision() != 0 ? succession.first_revision()
                                                 : std::max<int64_t>(succession.revision(), 1));
  own.set_last(member.revision());
  own.set_committed(member.revision());
  return lineage;
}

std::optional<int64_t> OwnRevisions(const kvdpb::Standing& own, const kvdpb::Standing& other) {
  const std::vector<kvdpb::Stretch> ours = LineageOf(own), theirs = LineageOf(other);
  for (auto our = ours.end(); our != ours.begin();) {
    const uint64_t epoch = (--our)->history();
    const auto their = std::ranges::find(theirs, epoch, &kvdpb::Stretch::history);
    if (epoch == 0 || their == theirs.end()) continue;
    const int64_t parted = std::min(our->committed(), their->committed());
    // Restored data name the epoch of their backup for a while, with a revision that it has never had.
    if (parted == 0 || their->committed() - our->last() > archive::kRaiseStep / 2) break;
    return WritesIn({our, ours.end()}, parted);
  }
  return std::nullopt;
}

}  // namespace kvd::server
