#include "members/obstacle.h"

#include <algorithm>

#include "absl/functional/function_ref.h"
#include "absl/strings/str_join.h"
#include "base/strings.h"
#include "members/member_names.h"
#include "members/member_role.h"

namespace kvd::ctl {
namespace {

using etcdserverpb::Member;

// Empty if the members cannot be read.
std::string NamesOf(Session& session, absl::FunctionRef<bool(const Member&)> is_wanted) {
  etcdserverpb::MemberListResponse list;
  if (!session.client().Call(MemberListRequestWithRoles(false), &list, Retry::kRead).ok()) return "";
  std::vector<std::string> names;
  for (const Member& member : list.members()) {
    if (is_wanted(member))
      names.push_back(base::StrCat(NameAndId(member), " at ", absl::StrJoin(member.peerurls(), ",")));
  }
  return absl::StrJoin(names, ", ");
}

std::string Sentence(const char* before, const std::string& names, const char* after) {
  return names.empty() ? "" : base::StrCat(before, names, after);
}

std::string ObstacleOf(Session& session, Error error, const std::vector<std::string>& urls) {
  switch (error) {
    case Error::kUnhealthy:
    case Error::kMemberNotEnoughStarted:
      return Sentence(
          "These voters do not respond: ",
          NamesOf(session,
                  [&](const Member& one) { return !one.islearner() && !RespondingUrl(session, one); }),
          ". Start each one, or remove it with `kvctl member remove` if it is lost.");
    case Error::kTooManyLearners:
      return Sentence(
          "--max-learners allows no learner beside ",
          NamesOf(session, [](const Member& one) { return one.islearner() && !IsReadReplica(one); }),
          ". Promote or remove it first.");
    case Error::kPeerUrlExists:
      return Sentence("The peer URL belongs to ",
                      NamesOf(session,
                              [&urls](const Member& one) {
                                return std::ranges::find_first_of(one.peerurls(), urls) !=
                                       one.peerurls().end();
                              }),
                      ".");
    default:
      return "";
  }
}

}  // namespace

std::optional<std::string> RespondingUrl(Session& session, const Member& member) {
  for (const std::string& url : member.clienturls()) {
    etcdserverpb::StatusResponse state;
    Presence presence = Presence::kResponse;
    if (session.client().Probe(url, &state, &presence).ok() ? state.header().member_id() == member.id()
                                                            : presence == Presence::kResponse)
      return url;
  }
  return std::nullopt;
}

Exit RefusedChange(Session& session, const Status& status, const std::vector<std::string>& urls) {
  if (const std::string obstacle = ObstacleOf(session, ErrorOf(status), urls); !obstacle.empty())
    session.err() << obstacle << "\n";
  return FailedCall(status);
}

Exit RefusedEtcdChange(Session& session, const Status& status, const std::vector<std::string>& urls) {
  return session.terminal() != nullptr ? RefusedChange(session, status, urls) : FailedCall(status);
}

}  // namespace kvd::ctl
