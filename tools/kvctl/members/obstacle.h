// Names the members that are in the way of a change of members.
//
// Thread-compatible, as the session is.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "command.h"
#include "etcdserverpb/rpc.pb.h"

namespace kvd::ctl {

// The exit of a command whose change has failed with `status`. The error keeps etcd's text, and a line on stderr before it
// names the members. This asks each of them for at most --dial-timeout. `urls`: the peer URLs that the change wanted.
Exit RefusedChange(Session& session, const Status& status, const std::vector<std::string>& urls = {});

// The same for a command of etcdctl. Scripts compare its stderr, so only a terminal gets that line.
Exit RefusedEtcdChange(Session& session, const Status& status, const std::vector<std::string>& urls = {});

// The client URL at which the member responds. An error is a response too, because such a member may run and vote.
std::optional<std::string> RespondingUrl(Session& session, const etcdserverpb::Member& member);

}  // namespace kvd::ctl
