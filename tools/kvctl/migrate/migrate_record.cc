#include "migrate/migrate_record.h"

#include <algorithm>

#include "absl/strings/escaping.h"
#include "absl/strings/str_join.h"
#include "base/strings.h"
#include "go_format.h"

namespace kvd::ctl {
namespace {

bool HaveSameUrls(const google::protobuf::RepeatedPtrField<std::string>& a,
                  const google::protobuf::RepeatedPtrField<std::string>& b) {
  return std::is_permutation(a.begin(), a.end(), b.begin(), b.end());
}

}  // namespace

std::string WhyRecordIsForeign(const MigrateState& state) {
  const Replacement& record = *state.replacement;
  if (record.cluster_id != 0 && record.cluster_id != state.cluster_id) {
    return base::StrCat("it was written in the cluster ", Hex(record.cluster_id), ", and this is ",
                        Hex(state.cluster_id));
  }
  if (record.epoch != 0 && state.epoch != 0 && record.epoch != state.epoch) {
    return base::StrCat("it was written in the history ", Hex(record.epoch), ", and this is ",
                        Hex(state.epoch));
  }
  const MigrateMember* old = state.Find(record.old.id());
  if (old == nullptr) return "";
  const etcdserverpb::Member& listed = old->listed;
  if (listed.name() == record.old.name() && HaveSameUrls(listed.peerurls(), record.old.peerurls()) &&
      HaveSameUrls(listed.clienturls(), record.old.clienturls())) {
    return "";
  }
  return base::StrCat("the cluster lists the member ", Hex(listed.id()), " with another name or other URLs");
}

bool RestsOnRecord(const MigrateState& state) {
  if (state.Find(state.replacement->old.id()) != nullptr) return false;
  const MigrateMember* successor = state.NewMember();
  return successor == nullptr || successor->listed.islearner() || successor->listed.clienturls().empty();
}

std::string WhyRecordIsUnproven(const MigrateState& state) {
  const Replacement& record = *state.replacement;
  // Somebody has added a member with these peer URLs to this cluster.
  if (state.NewMember() != nullptr) return "";
  if (record.cluster_id == 0) return "an earlier version of kvctl wrote it, and it does not name its cluster";
  if (record.epoch != 0 && record.epoch == state.epoch) return "";
  // A restore with the first URLs has the cluster's ID, and the first members instead of later ones.
  const bool same_members =
      state.members.size() + 1 == record.members.size() &&
      std::all_of(state.members.begin(), state.members.end(), [&](const MigrateMember& member) {
        return std::find(record.members.begin(), record.members.end(), member.listed.id()) !=
               record.members.end();
      });
  return same_members ? "" : "the cluster had other members when it was written";
}

std::string DescribeRecord(const Replacement& record) {
  const etcdserverpb::Member& old = record.old;
  return absl::Utf8SafeCHexEscape(base::StrCat(old.name(), " with the peer URLs ",
                                               absl::StrJoin(old.peerurls(), ","), " and the client URLs ",
                                               absl::StrJoin(old.clienturls(), ",")));
}

}  // namespace kvd::ctl
