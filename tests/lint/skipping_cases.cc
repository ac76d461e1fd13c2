// Input for skip_check.py: a GoogleTest program that exits with 0 although two of its cases do not run.
#include <gtest/gtest.h>

TEST(Planted, Runs) {
  SUCCEED();
}

TEST(Planted, Skips) {
  GTEST_SKIP() << "planted";
}

TEST(Planted, DISABLED_Disabled) {
  FAIL();
}
