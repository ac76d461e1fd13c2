#include "server/auth/password.h"

#include <crypt.h>
#include <openssl/evp.h>
#include <openssl/hmac.h>

#include <algorithm>
#include <memory>

#include "base/bytes.h"
#include "base/check.h"

namespace kvd::server {
namespace {

// Takes the same time for all texts of one length, so that it reveals nothing about the hash.
bool SameBytes(std::string_view a, std::string_view b) {
  if (a.size() != b.size()) return false;
  unsigned char difference = 0;
  for (size_t i = 0; i < a.size(); ++i) difference |= static_cast<unsigned char>(a[i] ^ b[i]);
  return difference == 0;
}

// Empty if `setting` is not a valid setting or hash.
std::string Crypt(std::string_view password, const std::string& setting) {
  auto data = std::make_unique<crypt_data>();
  const char* hash = crypt_rn(std::string(password).c_str(), setting.c_str(), data.get(), sizeof(crypt_data));
  return hash == nullptr ? std::string() : std::string(hash);
}

// Whether the hash is one of bcrypt, "$2b$10$...", that does not take too long. libcrypt knows many others.
bool IsAcceptable(std::string_view hash) {
  if (!hash.starts_with("$2a$") && !hash.starts_with("$2b$") && !hash.starts_with("$2y$")) return false;
  if (hash.size() < 7 || hash[6] != '$') return false;
  const int cost = (hash[4] - '0') * 10 + (hash[5] - '0');
  return cost <= kMaxHashCost;
}

}  // namespace

absl::StatusOr<std::string> HashPassword(std::string_view password, int cost, std::string_view salt) {
  KVD_CHECK(salt.size() == kSaltBytes, "a salt of bcrypt has 16 bytes");
  if (password.size() > kMaxPasswordBytes) {
    return absl::InvalidArgumentError("bcrypt: password length exceeds 72 bytes");
  }
  if (password.find('\0') != std::string_view::npos)
    return absl::InvalidArgumentError("bcrypt: password holds a zero byte");
  char setting[CRYPT_GENSALT_OUTPUT_SIZE];
  const char* made = crypt_gensalt_rn("$2b$", static_cast<unsigned long>(std::min(cost, kMaxHashCost)),
                                      salt.data(), static_cast<int>(salt.size()), setting, sizeof setting);
  KVD_CHECK(made != nullptr, "libcrypt knows bcrypt");
  std::string hash = Crypt(password, setting);
  KVD_CHECK(!hash.empty(), "libcrypt knows bcrypt");
  return hash;
}

bool PasswordMatches(std::string_view password, std::string_view hash) {
  if (!IsAcceptable(hash) || password.find('\0') != std::string_view::npos) return false;
  password = password.substr(0, kMaxPasswordBytes);
  const std::string again = Crypt(password, std::string(hash));
  return !again.empty() && SameBytes(again, hash);
}

std::string PasswordDigest(std::string_view key, std::string_view user, std::string_view password) {
  std::string text;
  base::AppendBigEndian64(text, user.size());
  text += user;
  text += password;
  unsigned char digest[EVP_MAX_MD_SIZE];
  unsigned size = 0;
  const unsigned char* made =
      HMAC(EVP_sha256(), key.data(), static_cast<int>(key.size()),
           reinterpret_cast<const unsigned char*>(text.data()), text.size(), digest, &size);
  KVD_CHECK(made != nullptr, "libcrypto knows SHA-256");
  return std::string(reinterpret_cast<const char*>(digest), size);
}

uint64_t PasswordId(std::string_view hash) {
  return base::LoadBigEndian64(PasswordDigest("kvd_password_id", /*user=*/"", hash).data());
}

}  // namespace kvd::server
