// The settings of the member on this machine, if it runs from a cluster file.
//
// Thread-safety: functions of their arguments; they block.
#pragma once

#include <map>
#include <ostream>
#include <string>
#include <vector>

#include "server/config/cluster_file.h"
#include "server/config/config.h"
#include "server/membership/member_entry.h"

namespace kvd::ctl {

// The usual path of a cluster file if it exists and is within reach of this user; otherwise empty.
std::string FindClusterFile();
// The path of the service's kvd.env, which is beside the cluster file.
std::string ServiceFile(const std::string& cluster_file);
// From the file, and from that kvd.env if it exists. `overrides`: variables in the place of those there.
// Errors: kFailedPrecondition if kvd.env is unreadable or has a wrong value; otherwise kInvalidArgument.
absl::StatusOr<server::Config> LocalMember(const std::string& cluster_file,
                                           const std::map<std::string, std::string>& overrides = {});
// For commands that also run on other machines: empty settings after an error. Writes an error in kvd.env to `warnings`.
server::Config LocalMemberIfAny(const std::string& cluster_file, std::ostream& warnings);

// The members that the data of this member know. Empty if it has no data of a cluster with TLS, or was removed.
std::vector<server::Member> TodaysMembers(const server::Config& member);
// The client URLs of the voters among `today`; if there is none, those of the members in the file.
std::vector<std::string> VoterEndpoints(const std::vector<server::Member>& today,
                                        const server::ClusterFile& file);

}  // namespace kvd::ctl
