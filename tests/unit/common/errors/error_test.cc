#include "common/errors/error.h"

#include <gtest/gtest.h>

#include <set>
#include <string>

namespace kvd {
namespace {

TEST(ErrorTable, EveryTextNamesOneError) {
  std::set<std::string_view> texts;
  for (int i = 0; i < static_cast<int>(Error::kCount); ++i) {
    const auto error = static_cast<Error>(i);
    EXPECT_TRUE(texts.insert(ErrorText(error)).second) << ErrorText(error);
    EXPECT_EQ(ErrorFromText(ErrorText(error)), error);
  }
  EXPECT_EQ(ErrorFromText("something else"), Error::kInternal);
  EXPECT_EQ(ErrorText(Error::kLeaseNotFound), "etcdserver: requested lease not found");
  EXPECT_EQ(ErrorCode(Error::kLeaseNotFound), 5);
}

TEST(ErrorOr, HoldsAValueOrAnError) {
  ErrorOr<std::string> value = std::string("v");
  ASSERT_TRUE(value.ok());
  EXPECT_EQ(value.error(), Error::kOk);
  EXPECT_EQ(*value, "v");
  EXPECT_EQ(value->size(), 1u);
  const ErrorOr<std::string> error = Error::kLeaseNotFound;
  EXPECT_FALSE(error.ok());
  EXPECT_EQ(error.error(), Error::kLeaseNotFound);
}

}  // namespace
}  // namespace kvd
