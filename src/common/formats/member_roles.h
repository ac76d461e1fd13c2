// How a client names and learns the role "read replica" (server/membership/read_replicas.h). etcd's messages have no
// such field: members of etcd skip it, and etcd's clients never get it. The value is always 1.
//
//   MemberAddRequest     the new member is a read replica
//   MemberListRequest    asks for the roles
//   MemberListResponse   the request has asked, and this member supports read replicas
//   Member               it is a read replica; only in the response to a request with the field
#pragma once

#include <cstdint>

namespace kvd {

inline constexpr uint32_t kReadReplicaField = 1000;

}  // namespace kvd
