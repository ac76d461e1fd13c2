#include "server/config/protection.h"

#include <set>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/ascii.h"
#include "absl/strings/str_replace.h"
#include "absl/strings/str_split.h"
#include "gmock/gmock.h"
#include "gtest/gtest.h"

namespace kvd::server {
namespace {

using testing::AllOf;
using testing::HasSubstr;
using Words = std::vector<std::string>;

constexpr char kClientUrls[] =
    " --listen-client-urls=https://10.0.0.1:2379 --advertise-client-urls=https://10.0.0.1:2379 ";
constexpr char kPeerUrls[] =
    " --name=m1 --listen-peer-urls=https://10.0.0.1:2380 "
    "--initial-advertise-peer-urls=https://10.0.0.1:2380 ";
constexpr char kClientFiles[] = " --cert-file=c --key-file=k --trusted-ca-file=ca ";
constexpr char kPeerFiles[] = " --peer-cert-file=c --peer-key-file=k --peer-trusted-ca-file=ca ";

Words Split(const std::string& text) {
  return absl::StrSplit(text, ' ', absl::SkipEmpty());
}

Words AsVariables(const std::string& flags) {
  Words variables;
  for (const std::string& flag : Split(flags)) {
    const size_t equal = flag.find('=');
    variables.push_back("ETCD_" +
                        absl::StrReplaceAll(absl::AsciiStrToUpper(flag.substr(2, equal - 2)), {{"-", "_"}}) +
                        flag.substr(equal));
  }
  return variables;
}

// What a start prints if it is refused, and otherwise "". `file` is the content of --config-file.
std::string RefusalOf(const std::string& flags, const Words& variables = {}, const std::string& file = "",
                      const std::set<std::string>& paths = {}) {
  const HostAccess host{[&file](const std::string&) { return file; }, [] { return std::string(); },
                        [&paths](const std::string& path) { return paths.contains(path); }};
  return ParseCommandLine(Split(file.empty() ? flags : flags + " --config-file=kvd.yml"), variables, host)
      .err;
}

TEST(Protection, SettingsOfInstallers_Start) {
  const std::string both = std::string(kClientUrls) + kPeerUrls + kClientFiles + kPeerFiles;
  const std::string demands = both + "--client-cert-auth=true --peer-client-cert-auth=true ";
  EXPECT_EQ(RefusalOf(demands + "--listen-metrics-urls=http://127.0.0.1:2381"), "") << "kubeadm";
  EXPECT_EQ(RefusalOf(demands + "--auto-tls=false --peer-auto-tls=false --tls-min-version=TLS1.3"), "")
      << "Talos";
  EXPECT_EQ(RefusalOf("", AsVariables(demands)), "") << "kubespray and kops";
  EXPECT_EQ(RefusalOf("", AsVariables(both + "--client-cert-auth=false --peer-client-cert-auth=False")), "")
      << "kubespray";
  EXPECT_EQ(RefusalOf("--force-new-cluster", AsVariables(absl::StrReplaceAll(demands, {{"https", "unixs"}}))),
            "")
      << "a restore of kops";
  const std::string tls = "{cert-file: c, key-file: k, client-cert-auth: true, trusted-ca-file: ca}\n";
  const std::string k3s =
      "listen-client-urls: https://127.0.0.1:2379\nlisten-client-http-urls: https://127.0.0.1:2382\n"
      "listen-metrics-urls: http://127.0.0.1:2381\nlisten-peer-urls: https://127.0.0.1:2380\n"
      "socket-options: {reuse-address: true, reuse-port: true}\nexperimental-initial-corrupt-check: true\n"
      "client-transport-security: " +
      tls + "peer-transport-security: " + tls;
  EXPECT_EQ(RefusalOf("", {}, k3s), "");

  const std::string image =
      "--data-dir=/bitnami/etcd/data --on-k8s=yes --conf-file=/etcd.yaml --cluster-domain=a --root-password= "
      "--log-level=info "
      "--auth-token=jwt,priv-key=k,sign-method=RS256 --cert-file= --client-cert-auth=false "
      "--extra-auth-flags= ";
  for (const std::string& chart :
       Words{"", std::string(kClientUrls) + kPeerUrls + "--auto-tls=true --peer-auto-tls=true"})
    EXPECT_EQ(RefusalOf("", AsVariables(image + chart)), "") << "Bitnami";
  EXPECT_EQ(RefusalOf("", AsVariables(image + kClientUrls), "name: a"), "") << "Bitnami with a file";
  EXPECT_EQ(RefusalOf("", AsVariables(absl::StrReplaceAll(demands, {{"=ca ", "=other "}})), k3s), "")
      << "both have TLS";
}

TEST(Protection, UrlWithoutTls_NeedsOneWithTlsBesideIt) {
  const std::string advertise = " --advertise-client-urls=https://10.0.0.1:2379 --client-cert-auth";
  EXPECT_EQ(RefusalOf(kClientFiles + advertise +
                      " --listen-client-urls=https://10.0.0.1:2379,http://127.0.0.1:2379"),
            "");
  EXPECT_THAT(RefusalOf(kClientFiles + advertise + " --listen-client-urls=http://0.0.0.0:2379"),
              AllOf(HasSubstr("--client-cert-auth would not protect"),
                    HasSubstr("give --listen-client-urls an https URL")));
  EXPECT_THAT(RefusalOf(kClientFiles + advertise + " --listen-client-http-urls=https://10.0.0.1:2382"),
              HasSubstr("http://localhost:2379 has no TLS"));
}

TEST(Protection, PeerCertificatesWithoutHttps_StartOnlyWhileTlsIsTurnedOn) {
  const std::string first_step = absl::StrReplaceAll(kPeerUrls, {{"https", "http"}}) + kPeerFiles +
                                 "--peer-client-cert-auth --peer-cert-allowed-hostname=localhost";
  EXPECT_EQ(RefusalOf(first_step, {}, "", {"m1.etcd/member"}), "");
  EXPECT_EQ(RefusalOf(first_step + " --initial-cluster-state=existing"), "");
  EXPECT_EQ(RefusalOf(first_step + " --initial-cluster=m1=http://10.0.0.1:2380,m2=https://10.0.0.2:2380"),
            "");
  EXPECT_THAT(RefusalOf(first_step), HasSubstr("--peer-client-cert-auth would not protect the peer port"));
}

TEST(Protection, SelfSignedCertificateWithoutHttps_IsRefusedIfTrafficLeavesTheMachine) {
  EXPECT_EQ(RefusalOf(std::string(kPeerUrls) + "--auto-tls --peer-auto-tls"), "")
      << "the example of etcd's manual";
  for (const auto& [urls, prefix] : {std::pair(kClientUrls, "--"), std::pair(kPeerUrls, "--peer-")}) {
    const std::string flags = absl::StrReplaceAll(urls, {{"https", "http"}}) + prefix + "auto-tls ";
    EXPECT_THAT(RefusalOf(flags), HasSubstr("auto-tls would not protect"));
    const std::string local = absl::StrReplaceAll(flags, {{"10.0.0.1", "127.0.0.1"}});
    EXPECT_EQ(RefusalOf(local), "");
    EXPECT_THAT(RefusalOf(local + prefix + "trusted-ca-file=ca"), HasSubstr("would not protect"));
  }
  const std::string first_step = absl::StrReplaceAll(kPeerUrls, {{"https", "http"}}) + "--peer-auto-tls";
  EXPECT_EQ(RefusalOf(first_step, {}, "", {"m1.etcd/member"}), "");
}

TEST(Protection, FlagBesideTheFile_MaySpellTheSameValueDifferently) {
  for (const char* flag : {"--data-dir=/var/d/", "--data-dir=/var//./d", "--log-outputs=stderr"})
    EXPECT_EQ(RefusalOf(flag, {}, "data-dir: /var/d"), "") << flag;
  EXPECT_EQ(RefusalOf("--data-dir=./d", {}, "data-dir: d/"), "");
  // `link/..` need not be the directory of the link.
  for (const char* flag : {"--data-dir=var/d", "--data-dir=/var/link/../d", "--log-outputs=stdout"})
    EXPECT_THAT(RefusalOf(flag, {}, "data-dir: /var/d"), HasSubstr("would have no effect")) << flag;
}

TEST(Protection, FlagBesideTheFile_IsRefusedIfItWouldChangeTheResult) {
  EXPECT_EQ(RefusalOf("--name=a --data-dir=a.etcd --max-wals=5 --pre-vote=false --debug", {}, "name: a"), "");
  EXPECT_THAT(RefusalOf("--data-dir=/volume", {}, "name: a"), HasSubstr("put data-dir into the file"));
  EXPECT_THAT(RefusalOf("--ca-file=ca", {}, "name: a"),
              HasSubstr("put client-transport-security.trusted-ca-file into"));
  EXPECT_THAT(RefusalOf("--name=b", {}, "name: a"), HasSubstr("or remove --name"));
}

TEST(Protection, VariablesOfThePackageBesideTheFile_AreRefusedIfTheirFilesExist) {
  const Words package = {"ETCD_DATA_DIR=/var/lib/kvd", "ETCD_CLUSTER_FILE=-/etc/kvd/cluster.yaml"};
  EXPECT_EQ(RefusalOf("", package, "name: a"), "");
  EXPECT_EQ(RefusalOf("", package, "data-dir: /other", {"/var/lib/kvd/member"}), "");
  EXPECT_EQ(RefusalOf("", package, "name: a", {"/var/lib/kvd/member", "a.etcd/member"}), "");
  EXPECT_THAT(RefusalOf("", package, "name: a", {"/var/lib/kvd/member"}),
              HasSubstr("put data-dir into the file"));
  EXPECT_THAT(RefusalOf("", package, "name: a", {"/etc/kvd/cluster.yaml"}),
              HasSubstr("put cluster-file into the file"));
}

TEST(Protection, KeyThatWouldProtectNothing_IsRefused) {
  for (const char* file :
       {"client-transport-security: {allowed_cn: [a]}", "peer-transport-security: {verify: true}",
        "client-transport-securty: &a {trusted-ca-file: ca}", "allowed-cn: [a]", "audit_log: /a",
        "security: {client-cert-auth: true}", "ClientTLSInfo: {ClientCertAuth: true}",
        "client-cert-auth: true\nclient-transport-security: {client-cert-auth: false}",
        "name: a\n---\nclient-transport-security: {trusted-ca-file: ca}"})
    EXPECT_THAT(RefusalOf("", {}, file), HasSubstr("would protect nothing")) << file;
  for (const char* file : {"client-transport-security: {allowed_cn: [], verify: no}",
                           "tls: &tls {cert-file: c}", "host: a", "max-wal: 3", "name: a\n---\nname: b",
                           "client-transport-security: {skip-client-san-verification: true}"})
    EXPECT_EQ(RefusalOf("", {}, file), "") << file;
}

TEST(Protection, NameOfTheFlagInItsSection_Counts) {
  const HostAccess host{
      [](const std::string&) {
        return std::string(
            "initial-cluster-state: existing\npeer-transport-security: {peer-client-cert-auth: true}");
      },
      [] { return std::string(); }};
  const ParseResult result = ParseCommandLine({"--config-file=kvd.yml"}, {}, host);
  EXPECT_EQ(result.err, "");
  EXPECT_TRUE(result.config.peer_tls.client_cert_auth);
}

TEST(Protection, MisspelledVariable_IsRefusedButThoseOfOtherProgramsAreNot) {
  EXPECT_THAT(RefusalOf("", {"ETCD_CLIENT_CERT_ALLOWED_CNS=a"}),
              HasSubstr("so --client-cert-allowed-cn would not be set"));
  EXPECT_EQ(RefusalOf("", {"ETCD_CLIENT_CERT_PATH=a", "ETCD_CERT_DIR=a", "ETCD_CA_CERT_FILE=a", "ETCD_HOST=a",
                           "ETCD_KEY=a"}),
            "");
}

TEST(Protection, MisspelledVariable_IsRefusedOnlyIfItsValueWouldChangeTheSetting) {
  for (const char* variable : {"ETCD_CIPHER_SUITE=", "ETCD_CIPHER_SUITE= \r", "ETCD_PEER_AUTOTLS=false"})
    EXPECT_EQ(RefusalOf("", {variable}), "") << variable;
  for (const char* variable : {"ETCD_PEER_AUTOTLS=true", "ETCD_PEER_AUTOTLS=on", "ETCD_BACKUPRETENTION=0"})
    EXPECT_THAT(RefusalOf("", {variable}), HasSubstr("would not be set")) << variable;
}

}  // namespace
}  // namespace kvd::server
