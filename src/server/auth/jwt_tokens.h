// JSON Web Tokens as proof of who a client is (--auth-token=jwt,...). A member, or someone else with the key,
// signs the user's name, the revision of users and roles, and the time at which the token ends. Members do not
// store tokens, so all of them accept a token for as long as it lasts, also after a restart. A member
// also signs the PasswordId of the login, so that the gate can end the token with its password (decision 50).
//
// The key files are read again when they have changed. If the new ones cannot be used, the previous keys stay
// in use and a warning is logged.
//
// Thread-safety: thread-safe. A token is verified once, and then found in a table with several locks.
#pragma once

#include <array>
#include <atomic>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <utility>

#include "absl/container/flat_hash_map.h"
#include "absl/status/statusor.h"
#include "base/clock.h"
#include "base/mutex.h"
#include "common/errors/error.h"
#include "server/auth/caller.h"
#include "server/auth/jwt_key.h"

namespace kvd::base {
class FileSystem;
}

namespace kvd::server {

struct JwtOptions {
  std::string method = {};  // see JwtKey
  std::string private_key_file = {};
  std::string public_key_file = {};
  base::Nanos time_to_live = std::chrono::minutes(5);
};

class JwtTokens {
 public:
  // Borrows the file system and the clock. Errors: kInvalidArgument, and those of the file system.
  static absl::StatusOr<std::unique_ptr<JwtTokens>> Create(JwtOptions options, base::FileSystem& fs,
                                                           base::Clock& clock);

  // Errors: kVerifyOnlyKey. Takes up to some milliseconds.
  ErrorOr<std::string> New(std::string_view user, uint64_t auth_revision, uint64_t password_id);
  // The user and the revision in the token; `refused` is kInvalidAuthToken if it is not valid now.
  // Sets *password_id to that in the token. Tokens that others have signed have none.
  Caller Find(std::string_view token, std::optional<uint64_t>* password_id = nullptr);
  base::Nanos time_to_live() const { return options_.time_to_live; }

 private:
  struct Claims {
    std::string user;
    uint64_t auth_revision = 0;
    std::optional<uint64_t> password_id;
    // Since 1970. The token is valid from `begins` until, but not including, `ends`.
    base::Nanos begins = base::Nanos::min();
    base::Nanos ends = base::Nanos::max();
    uint64_t keys = 0;  // the value of keys_ when the token was verified
  };
  struct Shard {
    base::Mutex mutex;
    absl::flat_hash_map<std::string, Claims> verified ABSL_GUARDED_BY(mutex);
  };

  JwtTokens(JwtOptions options, base::FileSystem& fs, base::Clock& clock)
      : options_(std::move(options)), fs_(fs), clock_(clock) {}

  static std::optional<Claims> Read(std::string_view json);
  absl::Status Load();
  void LoadIfChanged();

  const JwtOptions options_;
  base::FileSystem& fs_;
  base::Clock& clock_;

  std::atomic<int64_t> checked_at_{0};  // when the files were read last, in monotonic nanoseconds
  base::Mutex loading_;
  std::string private_key_ ABSL_GUARDED_BY(loading_);
  std::string public_key_ ABSL_GUARDED_BY(loading_);

  base::Mutex mutex_;
  std::shared_ptr<const JwtKey> key_ ABSL_GUARDED_BY(mutex_);
  std::atomic<uint64_t> keys_{0};  // how many keys there have been
  std::array<Shard, 16> shards_;
};

}  // namespace kvd::server
