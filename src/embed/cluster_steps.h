// What an embedded member does through its own client.
//
// Thread-safety: functions of their arguments. The first two block.
#pragma once

#include "client/connection.h"
#include "kvd/member.h"

namespace kvd::embed {

// Until the member knows a leader.
Status AwaitLeader(const std::shared_ptr<Connection>& connection, const Limit& limit);
// As Member::Leave, without the stop. It can fail because the member has ended, which its removal causes too.
// `check` returns the refusal that the removal would get now.
Status RemoveOwnMember(const std::shared_ptr<Connection>& connection, const std::function<Status()>& check,
                       const Limit& limit);
// Until the connection is closed.
void FollowLeader(const std::shared_ptr<Connection>& connection,
                  std::function<void(const LeaderChange&)> on_change);

}  // namespace kvd::embed
