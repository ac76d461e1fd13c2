#include "server/auth/jwt_tokens.h"

#include <algorithm>
#include <functional>

#include "base/hex.h"
#include "base/json.h"
#include "base/log.h"
#include "base/strings.h"
#include "base/user_file.h"

namespace kvd::server {
namespace {

constexpr char kPasswordIdClaim[] = "kvd_password_id";
constexpr base::Nanos kLookEvery = std::chrono::seconds(1);
// Verified tokens that one lock guards. Beyond it the table starts anew, and verifies them again.
constexpr size_t kMostVerified = 1024;
// A longer token is verified each time that it comes, so that the tables take at most 64 MiB.
constexpr size_t kLongestKept = 4096;

// A time in seconds, as tokens have it. 0 counts as absent. False if it is there and not a number.
bool ReadTime(const base::Json& claims, const char* name, base::Nanos* time) {
  const auto found = claims.find(name);
  if (found == claims.end()) return true;
  if (!found->is_number()) return false;
  const auto seconds = found->get<double>();
  constexpr double kMost = 9e9;  // that fit into nanoseconds
  if (seconds != 0) *time = std::chrono::seconds(static_cast<int64_t>(std::clamp(seconds, -kMost, kMost)));
  return true;
}

}  // namespace

absl::StatusOr<std::unique_ptr<JwtTokens>> JwtTokens::Create(JwtOptions options, base::FileSystem& fs,
                                                             base::Clock& clock) {
  std::unique_ptr<JwtTokens> tokens(new JwtTokens(std::move(options), fs, clock));
  if (absl::Status loaded = tokens->Load(); !loaded.ok()) return loaded;
  return tokens;
}

absl::Status JwtTokens::Load() {
  base::MutexLock lock(loading_);
  std::string private_key;
  std::string public_key;
  for (auto [path, text] : {std::pair(&options_.private_key_file, &private_key),
                            std::pair(&options_.public_key_file, &public_key)}) {
    if (path->empty()) continue;
    absl::StatusOr<std::string> read = base::ReadUserFile(fs_, *path);
    if (!read.ok()) return read.status();
    *text = *std::move(read);
  }
  const bool same = private_key == private_key_ && public_key == public_key_;
  if (same && keys_.load(std::memory_order_relaxed) > 0) return absl::OkStatus();
  absl::StatusOr<std::shared_ptr<const JwtKey>> key =
      JwtKey::Create(options_.method, private_key, public_key);
  if (!key.ok()) return key.status();
  if (!options_.private_key_file.empty() && private_key.empty()) {
    KVD_LOG(kWarn, "the priv-key is empty, so no user can log in at this member",
            {"file", options_.private_key_file});
  }
  private_key_ = std::move(private_key);
  public_key_ = std::move(public_key);
  base::MutexLock publish(mutex_);
  key_ = *std::move(key);
  keys_.fetch_add(1, std::memory_order_release);
  return absl::OkStatus();
}

void JwtTokens::LoadIfChanged() {
  const int64_t now = clock_.Monotonic().count();
  int64_t before = checked_at_.load(std::memory_order_relaxed);
  if (now - before < kLookEvery.count() || !checked_at_.compare_exchange_strong(before, now)) return;
  if (absl::Status loaded = Load(); !loaded.ok()) {
    KVD_LOG(kWarn, "changed keys for tokens cannot be used; those read before stay in force",
            {"error", loaded});
  }
}

ErrorOr<std::string> JwtTokens::New(std::string_view user, uint64_t auth_revision, uint64_t password_id) {
  LoadIfChanged();
  std::shared_ptr<const JwtKey> key;
  {
    base::MutexLock lock(mutex_);
    key = key_;
  }
  if (!key->can_sign()) return Error::kVerifyOnlyKey;
  const base::Nanos ends = clock_.Wall() + options_.time_to_live;
  const base::Json claims = {{"username", std::string(user)},
                             {"revision", auth_revision},
                             {kPasswordIdClaim, base::HexId(password_id)},
                             {"exp", std::chrono::duration_cast<std::chrono::seconds>(ends).count()}};
  return key->Sign(claims.dump(-1, ' ', false, base::Json::error_handler_t::replace));
}

std::optional<JwtTokens::Claims> JwtTokens::Read(std::string_view json) {
  const absl::StatusOr<base::Json> claims = base::ParseJson(json);
  if (!claims.ok() || !claims->is_object()) return std::nullopt;
  const auto user = claims->find("username");
  const auto revision = claims->find("revision");
  if (user == claims->end() || !user->is_string() || revision == claims->end() || !revision->is_number()) {
    return std::nullopt;
  }
  Claims read;
  read.user = user->get<std::string>();
  const auto number = revision->get<double>();
  if (number > 0 && number < 9e18) read.auth_revision = static_cast<uint64_t>(number);
  if (const auto id = claims->find(kPasswordIdClaim); id != claims->end()) {
    if (!id->is_string() || !base::ParseHexId(id->get<std::string>(), &read.password_id.emplace()))
      return std::nullopt;
  }
  const bool valid = ReadTime(*claims, "nbf", &read.begins) && ReadTime(*claims, "exp", &read.ends);
  return valid ? std::optional(std::move(read)) : std::nullopt;
}

Caller JwtTokens::Find(std::string_view token, std::optional<uint64_t>* password_id) {
  LoadIfChanged();
  const base::Nanos now = clock_.Wall();
  auto caller_of = [now, password_id](const Claims& claims) {
    if (password_id != nullptr) *password_id = claims.password_id;
    const bool valid = now >= claims.begins && now < claims.ends;
    return valid ? Caller{claims.user, claims.auth_revision} : Caller{.refused = Error::kInvalidAuthToken};
  };
  Shard& shard = shards_[std::hash<std::string_view>()(token) % shards_.size()];
  {
    base::MutexLock lock(shard.mutex);
    const auto known = shard.verified.find(base::ToAbsl(token));
    if (known != shard.verified.end() && known->second.keys == keys_.load(std::memory_order_acquire)) {
      return caller_of(known->second);
    }
  }
  std::shared_ptr<const JwtKey> key;
  uint64_t keys = 0;
  {
    base::MutexLock lock(mutex_);
    key = key_;
    keys = keys_.load(std::memory_order_relaxed);
  }
  const std::optional<std::string> json = key->Verify(token);
  std::optional<Claims> claims = json ? Read(*json) : std::nullopt;
  if (!claims) return Caller{.refused = Error::kInvalidAuthToken};
  claims->keys = keys;
  Caller caller = caller_of(*claims);
  if (token.size() > kLongestKept) return caller;
  base::MutexLock lock(shard.mutex);
  if (shard.verified.size() >= kMostVerified) shard.verified.clear();
  shard.verified.insert_or_assign(std::string(token), *std::move(claims));
  return caller;
}

}  // namespace kvd::server
