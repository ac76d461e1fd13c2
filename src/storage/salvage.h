// Copies what can be read of a damaged database into an empty one: the newest version of each key, and the other tables.
// Each key is in the latest records and in the history, so damage to one of the two usually loses nothing.
//
// Thread-safety: a function of its arguments. It holds the live keys in memory, without their large values.
#pragma once

#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "storage/engine/engine.h"

namespace kvd::storage {

struct Salvaged {
  std::vector<std::string> losses;  // a line for each, without `lost_values`
  // These keys are copied with kLostValue, so that the entries of the log find their revisions and leases.
  std::vector<std::string> lost_values;
  bool may_change_writes = false;  // an entry of the log may depend on one of `losses`
  bool lacks_members = false;
  bool lacks_auth_switch = false;  // whether authentication is on
  bool lacks_users = false;
  bool lacks_position = false;  // in the log, so no entry can be applied
};
// The random digits tell it from a value of a client.
inline constexpr std::string_view kLostValue = "kvd: lost value 5f0c8e1b7a3d49c2b6e4d9a17c30f852";

// The history of `to` has gaps, so the caller compacts it. Errors: kDataLoss if the applied state has an unknown
// format, or `to` cannot be written.
absl::StatusOr<Salvaged> Salvage(Engine& from, Engine& to);

}  // namespace kvd::storage
