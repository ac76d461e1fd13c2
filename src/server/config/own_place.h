// Which member of a cluster with a cluster file runs on this machine. A member with data takes itself and the others
// from member/peers. The list in the file counts for a machine that the data do not know.
//
// Thread-safety: functions of their arguments. They block on the disk and on the resolver.
#pragma once

#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "server/config/cluster_file.h"
#include "server/membership/member_entry.h"

namespace kvd::server {

struct Place {
  std::string name;
  ClusterFile::Address address;
  std::string listen_host;
};

// The members that have a name and a peer URL with TLS, by the first such URL. Of two with one name, the second gets
// its host as its name.
ClusterFile::Members AddressesOf(const std::vector<Member>& members);
// The same without learners and read replicas.
ClusterFile::Members AddressesOfVoters(std::vector<Member> members);

// The entry with an address of this machine. Errors: kNotFound if there is none; kUnavailable if there is none, but a
// name is unknown; kInvalidArgument if there are several.
absl::StatusOr<Place> FindLocalEntry(const ClusterFile::Members& members);

// The member with this name, or without a name the one with an address of this machine. `stored`: the members that the
// data know; `listed`: those of the file. Any other machine gets the address from which it reaches them, also as its
// default name. Errors: kInvalidArgument.
absl::StatusOr<Place> FindOwnPlace(const ClusterFile::Members& stored, const ClusterFile::Members& listed,
                                   const std::string& name);

}  // namespace kvd::server
