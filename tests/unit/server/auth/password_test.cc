#include "server/auth/password.h"

#include <gtest/gtest.h>

namespace kvd::server {
namespace {

TEST(Password, Hash_OfBcrypt_MatchesItsPasswordOnly) {
  const absl::StatusOr<std::string> hash = HashPassword("secret", 4, "0123456789abcdef");
  ASSERT_TRUE(hash.ok());
  EXPECT_EQ(hash->substr(0, 7), "$2b$04$");
  EXPECT_EQ(hash->size(), 60u);
  EXPECT_TRUE(PasswordMatches("secret", *hash));
  EXPECT_FALSE(PasswordMatches("Secret", *hash));
  EXPECT_FALSE(PasswordMatches("", *hash));
  EXPECT_NE(*hash, *HashPassword("secret", 4, "fedcba9876543210"));
}

TEST(Password, Hash_OfOthers_Matches) {
  // From the test vectors of crypt_blowfish, in the form that Go's bcrypt writes.
  EXPECT_TRUE(PasswordMatches("U*U", "$2a$05$CCCCCCCCCCCCCCCCCCCCC.E5YPO9kmyuRGyh0XouQYb4YMJKvyOeW"));
  EXPECT_FALSE(PasswordMatches("U*V", "$2a$05$CCCCCCCCCCCCCCCCCCCCC.E5YPO9kmyuRGyh0XouQYb4YMJKvyOeW"));
}

TEST(Password, NoHash_Never_Matches) {
  for (const char* hash : {"", "*", "secret", "$2b$04$", "$2b$99$0123456789012345678901"}) {
    EXPECT_FALSE(PasswordMatches("secret", hash)) << hash;
    EXPECT_FALSE(PasswordMatches("", hash)) << hash;
  }
}

// A client can send a hash of its own choice for the password of a user.
TEST(Password, HashThatTakesTooLongOrIsNotBcrypt_Never_Matches) {
  // SHA-512, which libcrypt knows too.
  ASSERT_FALSE(PasswordMatches("secret",
                               "$6$abc$IdWKNKTJEb8LxY7CGg8YBXlvtfZzFw7Mp/r6niK9YB2mdvgY..TKjv1T."
                               ".8RadRt2qvUHYRLr/TsVArtr91iR1"));
  const std::string hash = *HashPassword("secret", 4, "0123456789abcdef");
  for (const char* cost : {"19", "31"}) {
    EXPECT_FALSE(PasswordMatches("secret", "$2b$" + std::string(cost) + hash.substr(6))) << cost;
  }
  EXPECT_TRUE(PasswordMatches("secret", "$2y" + hash.substr(3)));
}

TEST(Password, LongerThanBcryptReads_MatchesByItsBeginning) {
  const std::string longest(72, 'p');
  const std::string hash = *HashPassword(longest, 4, "0123456789abcdef");
  EXPECT_TRUE(PasswordMatches(longest + "more", hash));
  EXPECT_FALSE(PasswordMatches(longest.substr(1), hash));
}

TEST(Password, Digest_DependsOnKeyUserAndPassword) {
  const std::string digest = PasswordDigest("key", "user", "password");
  EXPECT_EQ(digest, PasswordDigest("key", "user", "password"));
  EXPECT_NE(digest, PasswordDigest("kez", "user", "password"));
  EXPECT_NE(digest, PasswordDigest("key", "userp", "assword"));
  EXPECT_NE(digest, PasswordDigest("key", "user", "passwore"));
}

TEST(Password, WhatBcryptWouldCutOff_Refused) {
  EXPECT_TRUE(HashPassword(std::string(72, 'p'), 4, "0123456789abcdef").ok());
  EXPECT_FALSE(HashPassword(std::string(73, 'p'), 4, "0123456789abcdef").ok());
  EXPECT_FALSE(HashPassword(std::string("a\0b", 3), 4, "0123456789abcdef").ok());
}

TEST(Password, Id_IsTheSameInEachRelease) {
  EXPECT_EQ(PasswordId("hash"), 0xf3a6dfe8cb4466e9U);
}

}  // namespace
}  // namespace kvd::server
