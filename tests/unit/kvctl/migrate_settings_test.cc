#include "migrate/migrate_settings.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

namespace kvd::ctl {
namespace {

using ::testing::AllOf;
using ::testing::ElementsAre;
using ::testing::HasSubstr;
using ::testing::IsEmpty;
using ::testing::StartsWith;

SettingsFindings FindingsOn(const std::string& text) {
  return CheckEtcdSettings("file", text).value();
}

std::string RefusalOf(const std::string& text) {
  return std::string(CheckEtcdSettings("file", text).status().message());
}

TEST(EtcdSettings, ConfigurationFile) {
  const SettingsFindings good = FindingsOn(
      "\xef\xbb\xbfname: m1\r\nquota-backend-bytes: 1e9\r\nbackend-batch-limit: 1\r\nenable-pprof: yes");
  EXPECT_THAT(good.notes, ElementsAre(StartsWith("--backend-batch-limit has no effect")));
  EXPECT_THAT(good.problems, IsEmpty());
  EXPECT_THAT(FindingsOn("name: m1").notes, ElementsAre(StartsWith("--quota-backend-bytes is not set")));
  EXPECT_THAT(
      FindingsOn("pre-vote: maybe\nelection-timeout: 100").problems,
      ElementsAre(StartsWith("file:1: invalid value for pre-vote"), StartsWith("--election-timeout")));
}

TEST(EtcdSettings, ProtectionWithoutEffect_IsAProblem) {
  EXPECT_THAT(FindingsOn("client-transport-security: {client-cert-auth: true}").problems,
              ElementsAre(StartsWith("--client-cert-auth would not protect")));
  EXPECT_THAT(FindingsOn("peer-transport-security: {client-cert-auth: true}").problems, IsEmpty())
      << "it has data";
}

TEST(EtcdSettings, CommandLine_ShowsWhatVariablesAreUnlikelyToChange) {
  const auto findings = [](const std::string& words) {
    return CheckEtcdCommandLine(R"({"cmdline": ["etcd", )" + words + "]}");
  };
  EXPECT_THAT(findings(R"("-client-cert-auth", "--listen-client-urls", "http://0.0.0.0:2379")").problems,
              ElementsAre(StartsWith("--client-cert-auth would not protect")));
  EXPECT_THAT(findings(R"("--client-cert-auth")").problems, IsEmpty());
  EXPECT_THAT(findings(R"("--config-file", "a.yml", "--data-dir=/a")").notes,
              ElementsAre(StartsWith("etcd ignores --data-dir")));
  EXPECT_THAT(findings(R"("--config-file=a.yml")").notes, IsEmpty());
  EXPECT_THAT(CheckEtcdCommandLine("404 page not found").problems, IsEmpty());
}

TEST(EtcdSettings, OtherFiles_AreRefusedWithTheCommandThatChecksThem) {
  for (const std::string text : {
           "",
           "ETCD_NAME=a\nETCD_MAX_WALS=5\n",
           "[Service]\nExecStart=/usr/bin/etcd --name a\n",
           "#!/bin/sh\nexec etcd --name a $FLAGS\n",
           "kind: Pod\nspec:\n  containers:\n  - command: [etcd, --name=a]\n",
           "name: project\nservices:\n  a:\n    command: etcd --name a\n",
       }) {
    EXPECT_THAT(RefusalOf(text), HasSubstr("kvd --check-config")) << text;
  }
  EXPECT_THAT(RefusalOf("name: 'open"), AllOf(HasSubstr("not YAML"), HasSubstr("line 1")));
}

}  // namespace
}  // namespace kvd::ctl
