#include <gtest/gtest.h>
#include <openssl/evp.h>
#include <openssl/pem.h>
#include <openssl/rsa.h>

#include <map>
#include <string>
#include <utility>

#include "absl/strings/escaping.h"
#include "absl/strings/str_split.h"
#include "server/auth/jwt_key.h"
#include "server/auth/jwt_tokens.h"
#include "support/mem_file_system.h"

namespace kvd::server {
namespace {

using std::chrono::seconds;

struct Pair {
  std::string private_key, public_key;
};

std::string Written(int (*write)(BIO*, const EVP_PKEY*), const EVP_PKEY* key) {
  BIO* bio = BIO_new(BIO_s_mem());
  EXPECT_EQ(write(bio, key), 1);
  char* text = nullptr;
  const long size = BIO_get_mem_data(bio, &text);
  std::string pem(text, static_cast<size_t>(size));
  BIO_free(bio);
  return pem;
}

Pair Pem(EVP_PKEY* key) {
  EXPECT_NE(key, nullptr);
  Pair pair{Written(
                [](BIO* bio, const EVP_PKEY* k) {
                  return PEM_write_bio_PrivateKey(bio, k, nullptr, nullptr, 0, nullptr, nullptr);
                },
                key),
            Written([](BIO* bio, const EVP_PKEY* k) { return PEM_write_bio_PUBKEY(bio, k); }, key)};
  EVP_PKEY_free(key);
  return pair;
}

const Pair& KeysFor(const std::string& method) {
  static const std::map<std::string, Pair> kKeys = {
      {"RS", Pem(EVP_RSA_gen(2048))},
      {"ES256", Pem(EVP_EC_gen("P-256"))},
      {"ES384", Pem(EVP_EC_gen("P-384"))},
      {"ES512", Pem(EVP_EC_gen("P-521"))},
      {"EdDSA", Pem(EVP_PKEY_Q_keygen(nullptr, nullptr, "ED25519"))},
      {"HS", {"a secret", ""}}};
  const std::string family = method.substr(0, 2) == "PS" ? "RS" : method.substr(0, 2);
  return kKeys.contains(method) ? kKeys.at(method) : kKeys.at(family);
}

std::string Encoded(const std::string& text) {
  return absl::WebSafeBase64Escape(text);
}

class JwtMethod : public ::testing::TestWithParam<const char*> {};

TEST_P(JwtMethod, SignedTokenIsVerified_ChangedOneIsNot) {
  const std::string method = GetParam();
  const Pair& keys = KeysFor(method);
  const auto signer = JwtKey::Create(method, keys.private_key, keys.public_key);
  ASSERT_TRUE(signer.ok()) << signer.status();
  const std::string token = (*signer)->Sign(R"({"a":1})");
  EXPECT_EQ((*signer)->Verify(token), R"({"a":1})");
  if (method[0] != 'H') {
    const auto verifier = JwtKey::Create(method, "", keys.public_key);
    ASSERT_TRUE(verifier.ok()) << verifier.status();
    EXPECT_FALSE((*verifier)->can_sign());
    EXPECT_EQ((*verifier)->Verify(token), R"({"a":1})");
  }
  const std::vector<std::string> parts = absl::StrSplit(token, '.');
  ASSERT_EQ(parts.size(), 3u);
  EXPECT_FALSE((*signer)->Verify(parts[0] + "." + Encoded(R"({"a":2})") + "." + parts[2]));
  EXPECT_FALSE((*signer)->Verify(parts[0] + "." + parts[1] + "."));
  EXPECT_FALSE((*signer)->Verify(parts[0] + "." + parts[1]));
  EXPECT_FALSE((*signer)->Verify(token + "." + parts[2]));
  for (const char* added : {" ", "\t", "\n", "=", "+"}) {
    EXPECT_FALSE((*signer)->Verify(token + added)) << "another text for the same signature";
    EXPECT_FALSE((*signer)->Verify(parts[0] + "." + parts[1] + "." + added + parts[2]));
  }
  for (const char* head : {R"({"alg":"none"})", R"({"alg":"None"})", R"({"alg":5})", R"({})", "[]", "x"}) {
    EXPECT_FALSE((*signer)->Verify(Encoded(head) + "." + parts[1] + "." + parts[2])) << head;
    EXPECT_FALSE((*signer)->Verify(Encoded(head) + "." + parts[1] + ".")) << head;
  }
}

INSTANTIATE_TEST_SUITE_P(All, JwtMethod,
                         ::testing::Values("RS256", "RS384", "RS512", "PS256", "PS384", "PS512", "ES256",
                                           "ES384", "ES512", "HS256", "HS384", "HS512", "EdDSA"));

// Somebody who knows the public key must not be able to use it as the secret of another method.
TEST(JwtKey, TokenOfAnotherMethod_IsRefused) {
  const Pair& keys = KeysFor("RS256");
  const auto rsa = JwtKey::Create("RS256", keys.private_key, "");
  const auto hmac = JwtKey::Create("HS256", keys.public_key, "");
  ASSERT_TRUE(rsa.ok() && hmac.ok());
  EXPECT_FALSE((*rsa)->Verify((*hmac)->Sign("{}")));
  EXPECT_FALSE((*JwtKey::Create("PS256", keys.private_key, ""))->Verify((*rsa)->Sign("{}")));
}

TEST(JwtKey, KeysThatDoNotFit_AreRefused) {
  const Pair& rsa = KeysFor("RS256");
  const Pair& p256 = KeysFor("ES256");
  for (const auto& [method, private_key, public_key] :
       {std::tuple("none", rsa.private_key, rsa.public_key),
        std::tuple("RS256", std::string(), std::string()),
        std::tuple("RS256", p256.private_key, std::string()),
        std::tuple("ES384", p256.private_key, std::string()),
        std::tuple("RS256", rsa.private_key, p256.public_key),
        std::tuple("RS256", rsa.public_key, std::string()),
        std::tuple("RS256", std::string("text"), std::string()),
        std::tuple("HS256", std::string(), rsa.public_key),
        std::tuple("EdDSA", std::string(), rsa.public_key)}) {
    const auto key = JwtKey::Create(method, private_key, public_key);
    EXPECT_FALSE(key.ok()) << method;
    EXPECT_EQ(std::string(key.status().message()).find("PRIVATE"), std::string::npos) << "no key in a text";
  }
}

class SetClock final : public base::Clock {
 public:
  base::Nanos Monotonic() const override { return now; }
  base::Nanos Wall() const override { return seconds(1'000'000) + now; }
  base::Nanos now = seconds(100);
};

class JwtTokensTest : public ::testing::Test {
 protected:
  JwtTokensTest() {
    Write("/priv", KeysFor("ES256").private_key);
    Write("/pub", KeysFor("ES256").public_key);
  }
  void Write(const std::string& path, const std::string& text) {
    ASSERT_TRUE(base::WriteFileAtomically(fs_, path, text).ok());
  }
  std::unique_ptr<JwtTokens> Make(JwtOptions options) {
    auto tokens = JwtTokens::Create(std::move(options), fs_, clock_);
    EXPECT_TRUE(tokens.ok()) << tokens.status();
    return *std::move(tokens);
  }
  std::string SignedClaims(const std::string& claims) {
    return (*JwtKey::Create("ES256", KeysFor("ES256").private_key, ""))->Sign(claims);
  }

  base::MemFileSystem fs_;
  SetClock clock_;
};

TEST_F(JwtTokensTest, OfOneMember_KnownToAllUntilItEnds) {
  auto signer = Make({.method = "ES256", .private_key_file = "/priv", .time_to_live = seconds(60)});
  auto verifier = Make({.method = "ES256", .public_key_file = "/pub"});
  const ErrorOr<std::string> token = signer->New("ann", 7, 9);
  ASSERT_TRUE(token.ok());
  EXPECT_EQ(verifier->New("ann", 7, 9).error(), Error::kVerifyOnlyKey);
  for (int i = 0; i < 2; ++i) {  // the second time without verifying it again
    std::optional<uint64_t> password_id;
    const Caller caller = verifier->Find(*token, &password_id);
    EXPECT_EQ(password_id, 9u);
    EXPECT_EQ(caller.refused, Error::kOk);
    EXPECT_EQ(caller.user, "ann");
    EXPECT_EQ(caller.auth_revision, 7u);
  }
  clock_.now += seconds(60);
  EXPECT_EQ(verifier->Find(*token).refused, Error::kInvalidAuthToken);
  EXPECT_EQ(verifier->Find("abcdefghijklmnop.7").refused, Error::kInvalidAuthToken);
}

TEST_F(JwtTokensTest, LongToken_IsValidEachTime) {
  auto tokens = Make({.method = "ES256", .public_key_file = "/pub"});
  const std::string user(10'000, 'u');
  const std::string token = SignedClaims(R"({"revision":3,"username":")" + user + "\"}");
  for (int i = 0; i < 2; ++i) EXPECT_EQ(tokens->Find(token).user, user);
}

TEST_F(JwtTokensTest, ClaimsThatAreMissingOrOfAnotherType_AreRefused) {
  auto tokens = Make({.method = "ES256", .public_key_file = "/pub"});
  EXPECT_EQ(tokens->Find(SignedClaims(R"({"username":"ann","revision":3})")).user, "ann") << "never ends";
  for (const char* claims :
       {"{}", "[]", "x", R"({"username":"ann"})", R"({"revision":3})", R"({"username":5,"revision":3})",
        R"({"username":"ann","revision":"3"})", R"({"username":"ann","revision":3,"exp":"never"})",
        R"({"username":"ann","revision":3,"exp":null})", R"({"username":"ann","revision":3,"exp":0.5})",
        R"({"username":"ann","revision":3,"exp":1})", R"({"username":"ann","revision":3,"nbf":2000000})",
        R"({"username":"ann","revision":3,"kvd_password_id":1})"}) {
    EXPECT_EQ(tokens->Find(SignedClaims(claims)).refused, Error::kInvalidAuthToken) << claims;
  }
}

TEST_F(JwtTokensTest, ChangedKeys_AreUsedAtOnce_BrokenOnesNever) {
  auto tokens = Make({.method = "ES256", .private_key_file = "/priv"});
  const std::string before = *tokens->New("ann", 7, 9);
  EXPECT_EQ(tokens->Find(before).refused, Error::kOk);
  Write("/priv", "half a file");
  clock_.now += seconds(2);
  EXPECT_EQ(tokens->Find(before).refused, Error::kOk);
  Write("/priv", Pem(EVP_EC_gen("P-256")).private_key);
  clock_.now += seconds(2);
  EXPECT_EQ(tokens->Find(before).refused, Error::kInvalidAuthToken);
  EXPECT_EQ(tokens->Find(*tokens->New("ann", 7, 9)).refused, Error::kOk);
}

}  // namespace
}  // namespace kvd::server
