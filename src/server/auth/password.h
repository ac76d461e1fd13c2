// Hashes of passwords: bcrypt, as etcd stores them, so that each server accepts the hashes of the other.
//
// Thread-safety: pure functions. They take 50 milliseconds or more, twice as long with each step of the cost,
// so they run on the thread for passwords only. PasswordDigest and PasswordId are fast.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include "absl/status/statusor.h"

namespace kvd::server {

inline constexpr size_t kSaltBytes = 16;
inline constexpr size_t kMaxPasswordBytes = 72;
// A hash of this cost takes about 15 seconds. Clients give up earlier. Each further step doubles the time.
inline constexpr int kMaxHashCost = 18;

// `salt` has kSaltBytes. `cost` is at least 4, and counts as kMaxHashCost if it is higher. Errors:
// kInvalidArgument for a password that is longer than kMaxPasswordBytes or holds a zero byte, because bcrypt
// would ignore the rest.
absl::StatusOr<std::string> HashPassword(std::string_view password, int cost, std::string_view salt);
// As with etcd, only the first kMaxPasswordBytes count. False for a hash that is not one of bcrypt, or that
// costs more than kMaxHashCost: an administrator can send any hash, and some take days or all memory.
bool PasswordMatches(std::string_view password, std::string_view hash);

// A fast keyed hash (HMAC-SHA-256) of a user's name and password, to recognise them in memory. Never to be
// stored or sent.
std::string PasswordDigest(std::string_view key, std::string_view user, std::string_view password);

// Tells the stored hashes of passwords apart, for tokens. It is no help in guessing a password, because it depends
// on the hash's salt. Members of all releases must compute the same.
uint64_t PasswordId(std::string_view hash);

}  // namespace kvd::server
