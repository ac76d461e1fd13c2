#include "migrate/migrate_settings.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

namespace kvd::ctl {
namespace {

using ::testing::Contains;
using ::testing::ElementsAre;
using ::testing::HasSubstr;
using ::testing::IsEmpty;
using ::testing::StartsWith;

std::vector<std::string> NotesOn(std::string_view text) {
  const SettingsFindings findings = CheckEtcdSettings("file", text);
  EXPECT_THAT(findings.problems, IsEmpty()) << text;
  return findings.notes;
}

std::vector<std::string> ProblemsOf(std::string_view text) {
  return CheckEtcdSettings("file", text).problems;
}

TEST(EtcdSettings, ManifestOfAPod) {
  const std::string manifest = R"(
spec:
  containers:
  - image: exporter
    command: [exporter, --port=1]
  - command:
    - etcd
    - --advertise-client-urls=https://10.0.0.1:2379
    - --experimental-initial-corrupt-check=true
    - --experimental-watch-progress-notify-interval=5s
    - --snapshot-count=10000
)";
  EXPECT_THAT(NotesOn(manifest), ElementsAre(StartsWith("--quota-backend-bytes is not set")));
  EXPECT_THAT(NotesOn(manifest + "    - --quota-backend-bytes=8589934592\n"), IsEmpty());
  EXPECT_THAT(ProblemsOf(manifest + "    env: [{name: ETCD_SNAPSHOT_COUNT, value: '1'}]\n"),
              ElementsAre(HasSubstr("conflicting environment variable")));
  EXPECT_THAT(NotesOn(manifest + "    - --listen-peer-urls=https://$(POD_IP):2380\n"),
              Contains(HasSubstr("filled in later: --listen-peer-urls")));
}

TEST(EtcdSettings, UnitAndVariables) {
  const SettingsFindings findings =
      CheckEtcdSettings("file",
                        "[Unit]\nDescription=etcd's --unit\n[Service]\n# --bogus\nExecStartPre=/bin/chown -R "
                        "etcd /var/lib/etcd\n"
                        "ExecStart=/usr/bin/etcd --enable-v2 --name %H \\\n"
                        "  --backend-batch-limit 1 --peer-addr x --unheard-of\nRestart=always\n"
                        "Environment=\"ETCD_QUOTA_BACKEND_BYTES=1\" ETCD_MAX_SNAPSHOTS=3\n");
  EXPECT_THAT(findings.notes,
              ElementsAre(StartsWith("--enable-v2 is ignored: "), StartsWith("--max-snapshots has no effect"),
                          StartsWith("--backend-batch-limit has no effect"),
                          HasSubstr("filled in later: --name"), StartsWith("not checked")));
  EXPECT_THAT(findings.problems, ElementsAre(HasSubstr("-peer-addr"), HasSubstr("not defined: -unheard-of")));
}

TEST(EtcdSettings, FlagsOfOtherPrograms_DoNotCount) {
  for (const std::string text : {
           "docker rm -f etcd\ndocker run --rm --name etcd -v /d:/var/lib/etcd -e ETCD_NAME=a "
           "quay.io/coreos/etcd:v3.5 "
           "/usr/local/bin/etcd --data-dir /var/lib/etcd --max-wals=FILES",
           "#!/bin/sh\nETCD_VER=3\nmkdir --parents /d && exec etcd --name \"$(hostname -s)\" \\\n --max-wals "
           "FILES 2>&1 | tee log",
           "[Service]\nExecStart=/bin/bash -c \"GOMAXPROCS=$(nproc) /usr/bin/etcd --max-wals=\\\"FILES\\\"\"",
           "name: project\nservices:\n  a:\n    image: etcd\n    command: etcd --max-wals FILES\n",
           "containers:\n- command: [sh, -ec, 'cd /; exec etcd --max-wals=FILES']\n",
           "containers:\n- image: registry/etcd:3\n  args: [--max-wals=FILES]\n",
           "kind: Service\n---\nkind: ConfigMap\ndata: {ETCD_MAX_WALS: 'FILES'}\n",
           "{{ if .x }}\n  - --name={{ .Values.name }}\n  - --max-wals=FILES\n{{ end }}\n",
           "ETCD_NAME=etcd\nETCD_MAX_WALS = FILES\nETCD_DATA_DIR=/var/lib/etcd\n",
       }) {
    EXPECT_THAT(ProblemsOf(text), ElementsAre(HasSubstr("invalid value \"FILES\""))) << text;
    NotesOn(std::string(text).replace(text.find("FILES"), 5, "7"));
  }
}

TEST(EtcdSettings, FileOfVariablesFromWindows) {
  std::string wide = "\xff\xfe";
  for (const char c :
       std::string_view("ETCD_MAX_SNAPSHOTS=3 # files\r\nexport ETCD_QUOTA_BACKEND_BYTES=\"1\"\r\n")) {
    wide += {c, '\0'};
  }
  EXPECT_THAT(NotesOn(wide),
              ElementsAre(HasSubstr("has a comment"), HasSubstr("UTF-16"), HasSubstr("--max-snapshots")));
}

TEST(EtcdSettings, ConfigurationFile) {
  EXPECT_THAT(NotesOn("name: m1\nquota-backend-bytes: 1e9\nbackend-batch-limit: 1\nenable-pprof: yes\n"),
              ElementsAre(StartsWith("--backend-batch-limit has no effect")));
  EXPECT_THAT(
      ProblemsOf("pre-vote: maybe\nelection-timeout: 100"),
      ElementsAre(StartsWith("file:1: invalid value for pre-vote"), StartsWith("--election-timeout")));
  EXPECT_THAT(ProblemsOf("name: 'open"), ElementsAre(HasSubstr("not YAML")));
  EXPECT_THAT(ProblemsOf(""), ElementsAre(HasSubstr("no flag, variable or key")));
  EXPECT_THAT(NotesOn("etcd --config-file /nowhere/etcd.yml"), ElementsAre(HasSubstr("cannot be read here")));
}

}  // namespace
}  // namespace kvd::ctl
