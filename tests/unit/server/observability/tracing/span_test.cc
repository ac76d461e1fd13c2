#include "server/observability/tracing/span.h"

#include <gtest/gtest.h>

#include <string>

namespace kvd::server {
namespace {

TEST(TraceParent, NamesTraceAndSpan) {
  const std::string ids = "0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331";
  const auto sampled = ParseTraceParent("00-" + ids + "-01");
  ASSERT_TRUE(sampled);
  EXPECT_EQ(sampled->trace_id, "\x0a\xf7\x65\x19\x16\xcd\x43\xdd\x84\x48\xeb\x21\x1c\x80\x31\x9c");
  EXPECT_EQ(sampled->span_id, "\xb7\xad\x6b\x71\x69\x20\x33\x31");
  EXPECT_TRUE(sampled->is_sampled);
  EXPECT_FALSE(ParseTraceParent("00-" + ids + "-00")->is_sampled);
  EXPECT_TRUE(ParseTraceParent("01-" + ids + "-01-later")) << "a later version may say more";
}

TEST(TraceParent, OtherTextsAreNone) {
  const std::string trace = "0af7651916cd43dd8448eb211c80319c", span = "b7ad6b7169203331";
  for (const std::string& header :
       {std::string(), std::string("00"), "00-" + trace + "-" + span, "00-" + trace + "-" + span + "-01-more",
        "ff-" + trace + "-" + span + "-01", "00_" + trace + "-" + span + "-01",
        "00-" + std::string(32, '0') + "-" + span + "-01", "00-" + trace + "-" + std::string(16, '0') + "-01",
        "00-" + std::string(32, 'G') + "-" + span + "-01", "00-" + trace + "-" + span + "-x1"}) {
    EXPECT_FALSE(ParseTraceParent(header)) << header;
  }
}

}  // namespace
}  // namespace kvd::server
