// Turns the options of an embedded member into the settings of a member, with the library's defaults: no port
// that was not asked for, and the directory that the program has named.
//
// Thread-safety: a function of its arguments. It sets up the log of the process.
#pragma once

#include <memory>

#include "embed/descriptor.h"
#include "embed/temporary_directory.h"
#include "kvd/member.h"
#include "server/config/config.h"

namespace kvd::embed {

// The directories have to outlive the member.
struct MemberConfig {
  server::Config config;
  std::unique_ptr<TemporaryDirectory> memory = nullptr;  // null: the data stay
  std::vector<std::unique_ptr<Descriptor>> ports =
      {};                       // keep the ports for port 0 free until the member listens
  bool must_have_data = false;  // its addresses to join name no other member
  // Of a shared store. A long path goes through the descriptor.
  std::string socket = {};
  std::unique_ptr<Descriptor> shared_dir = nullptr;
};

// Errors: kInvalidArgument; kFailedPrecondition if the options do not fit the data that exist; kUnavailable.
Result<MemberConfig> ConfigOf(const Member::Options& options);

// Has the socket and the lock of a shared store.
inline std::string SharedDir(const server::Config& config) {
  return config.data_dir + "/shared";
}
// Whether this process is root, and the store is that of another user, who could not use root's files.
bool IsOfOtherUser(const server::Config& config);
absl::StatusOr<bool> HasLog(const server::Config& config);
// kFailedPrecondition if a start would found a store although the options have addresses to join, or although the
// store `had_data` while this process had it open.
Status CheckFoundsNoStore(const MemberConfig& member, bool had_data);
Status RefusalOfRoot(const server::Config& config);
// Creates that directory, which only its owner can enter. Errors: kInvalidArgument; kFailedPrecondition if root would
// create it for another user; those of the file system.
Status AddSharedSocket(MemberConfig* member);
// Replaces port 0 in the member's URLs. Errors: kUnavailable.
Status PickFreePorts(MemberConfig* member);

}  // namespace kvd::embed
