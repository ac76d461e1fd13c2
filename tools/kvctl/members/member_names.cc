#include "members/member_names.h"

#include <vector>

#include "absl/strings/str_join.h"
#include "base/strings.h"
#include "command.h"
#include "etcdserverpb/rpc.pb.h"
#include "go_format.h"

namespace kvd::ctl {

std::string NameAndId(const etcdserverpb::Member& member) {
  return base::StrCat(member.name().empty() ? "one that has not started" : member.name(), " (",
                      Hex(member.id()), ")");
}

Exit FindMember(const etcdserverpb::MemberListResponse& list, const std::string& which,
                const etcdserverpb::Member** member, const etcdserverpb::Member* last_choice) {
  const absl::StatusOr<uint64_t> id = ParseGoUint(which, 16);
  std::vector<std::string> matches;
  *member = nullptr;
  for (const etcdserverpb::Member& listed : list.members()) {
    const bool named = !which.empty() && listed.name() == which;
    if (!named && !(id.ok() && listed.id() == *id)) continue;
    if (&listed != last_choice) matches.push_back(NameAndId(listed));
    if (&listed != last_choice || *member == nullptr) *member = &listed;
  }
  if (matches.size() <= 1) return Success();
  // With a leading 0 an ID is no longer equal to a name.
  return Fail(kExitBadArgs,
              base::StrCat(Quote(which), " is ambiguous: it matches ", absl::StrJoin(matches, " and "),
                           "; give the ID", id.ok() ? " with a leading 0" : ""));
}

std::string NoSuchMemberText(const etcdserverpb::MemberListResponse& list, const std::string& which) {
  std::vector<std::string> members;
  for (const etcdserverpb::Member& member : list.members()) members.push_back(NameAndId(member));
  return base::StrCat("there is no member ", Quote(which), "; the members are ",
                      absl::StrJoin(members, ", "));
}

Exit FindMemberId(Client& client, const std::string& which, uint64_t* id) {
  const absl::StatusOr<uint64_t> number = ParseGoUint(which, 16);
  etcdserverpb::MemberListRequest request;
  etcdserverpb::MemberListResponse list;
  const etcdserverpb::Member* member = nullptr;
  // The member that is asked may not have applied the name of a new member yet.
  for (const bool linearizable : {false, true}) {
    request.set_linearizable(linearizable);
    etcdserverpb::MemberListResponse newer;
    const Status status = client.Call(request, &newer, Retry::kRead);
    if (!status.ok() && linearizable) break;
    if (!status.ok() && (!number.ok() || status.code() == Code::kDeadlineExceeded)) {
      return FailedCall(status);
    }
    list.Swap(&newer);
    if (Exit exit = FindMember(list, which, &member); !exit.ok()) return exit;
    if (member == nullptr && !number.ok()) continue;
    *id = member != nullptr ? member->id() : *number;
    return Success();
  }
  return Fail(kExitBadArgs, NoSuchMemberText(list, which));
}

}  // namespace kvd::ctl
