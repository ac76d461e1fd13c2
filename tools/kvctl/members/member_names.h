// Finds the member that an argument names: by its name, or by its ID in hexadecimal.
//
// Thread-safety: as Client.
#pragma once

#include <cstdint>
#include <string>

#include "client.h"
#include "etcdserverpb/rpc.pb.h"
#include "exit.h"

namespace kvd::ctl {

// *member points into `list`; null if none matches. `last_choice`, a member of `list` or null, counts only if no
// other one matches. Errors: kExitBadArgs if several do.
Exit FindMember(const etcdserverpb::MemberListResponse& list, const std::string& which,
                const etcdserverpb::Member** member, const etcdserverpb::Member* last_choice = nullptr);

// For messages.
std::string NameAndId(const etcdserverpb::Member& member);

// For an argument that matches no member: says which members there are.
std::string NoSuchMemberText(const etcdserverpb::MemberListResponse& list, const std::string& which);

// Asks for the members, which needs no quorum. A number that matches none is taken as an ID, so that the cluster
// judges it. Errors: kExitBadArgs for an unknown or ambiguous name; those of the call.
Exit FindMemberId(Client& client, const std::string& which, uint64_t* id);

}  // namespace kvd::ctl
