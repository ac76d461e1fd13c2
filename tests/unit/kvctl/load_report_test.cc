#include "status/load_report.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

namespace kvd::ctl {
namespace {

using ::testing::HasSubstr;
using ::testing::Not;

void AddPrefix(const std::string& prefix, uint32_t parts, double reads, kvdpb::TopResponse* answer) {
  kvdpb::PrefixLoad* load = answer->add_prefixes();
  load->set_prefix(prefix);
  load->set_parts(parts);
  load->mutable_load()->set_reads(reads);
}

TEST(LoadReport, ShowsThePrefixesThatCarryTheLoad) {
  kvdpb::TopResponse answer;
  answer.mutable_total()->set_reads(1000);
  AddPrefix("/registry/", 1, 1000, &answer);
  AddPrefix("/registry/pods/", 2, 950, &answer);
  AddPrefix("/registry/pods/a/", 3, 500, &answer);
  AddPrefix("/registry/pods/b/", 3, 450, &answer);
  AddPrefix("/registry/pods/c/", 3, 1, &answer);
  const std::string text = DescribeLoad({answer}, 10);
  EXPECT_THAT(text, HasSubstr("\n/registry/pods/ "));
  EXPECT_THAT(text, HasSubstr("\n  /registry/pods/a/ "));
  EXPECT_THAT(text, HasSubstr("\n  /registry/pods/b/ "));
  EXPECT_THAT(text, Not(HasSubstr("/registry/ "))) << "nearly all of it is for pods";
  EXPECT_THAT(text, Not(HasSubstr("/c/"))) << "too little";
  EXPECT_THAT(DescribeLoad({answer}, 2), Not(HasSubstr("/b/")));
}

TEST(LoadReport, AddsUpMembers_AndShowsOddBytesAsEscapes) {
  kvdpb::TopResponse answer;
  answer.mutable_total()->set_reads(10);
  kvdpb::ClientLoad* client = answer.add_clients();
  client->set_user("root\n");
  client->set_address("10.0.0.1");
  client->mutable_load()->set_reads(10);
  AddPrefix("\x01\xff/", 1, 10, &answer);
  const std::string text = DescribeLoad({answer, answer}, 10);
  EXPECT_THAT(text, ::testing::ContainsRegex("root\\\\n at 10.0.0.1 +20 "));
  EXPECT_THAT(text, ::testing::ContainsRegex("\\\\x01\\\\xff/ +20 "));
}

TEST(LoadReport, OfAnIdleCluster) {
  EXPECT_THAT(DescribeLoad({kvdpb::TopResponse()}, 10), HasSubstr("all requests"));
}

}  // namespace
}  // namespace kvd::ctl
