#include "command.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <map>
#include <sstream>
#include <tuple>
#include <utility>

#include "absl/strings/str_split.h"
#include "members/member_names.h"

namespace kvd::ctl {
namespace {

using ::testing::HasSubstr;
using ::testing::StartsWith;

struct Outcome {
  int code;
  std::string out, err;
};

Outcome RunKvctl(const std::vector<std::string>& args, const std::string& input = "",
                 const std::map<std::string, std::string>& variables = {}) {
  std::istringstream in(input);
  std::ostringstream out, err;
  const auto env = [&](const std::string& name) -> std::optional<std::string> {
    const auto it = variables.find(name);
    return it == variables.end() ? std::nullopt : std::optional(it->second);
  };
  const int code = RunCommandLine(args, env, {in, out, err});
  return {code, out.str(), err.str()};
}

TEST(CommandLine, Version) {
  const Outcome outcome = RunKvctl({"version"});
  EXPECT_EQ(outcome.code, 0);
  EXPECT_THAT(outcome.out, StartsWith("etcdctl version: 3.7.4\nAPI version: 3.7\nkvctl version: "));
}

TEST(CommandLine, UniquePrefix_NamesACommand) {
  EXPECT_EQ(RunKvctl({"vers"}).code, 0);
  EXPECT_THAT(RunKvctl({"en", "stat", "--help"}).out, HasSubstr("kvctl endpoint status"));
  EXPECT_THAT(RunKvctl({"--endpoints", "get", "lease", "gr", "-h"}).out, HasSubstr("kvctl lease grant"));
}

TEST(CommandLine, NoCommandOrAGroup_ShowsHelp) {
  for (const std::string command : {"compaction", "auth can", "user passwd", "role revoke-permission"}) {
    EXPECT_THAT(RunKvctl({}).out, HasSubstr("\n  " + command + "  "));
  }
  EXPECT_EQ(RunKvctl({}).code, 0);
  const Outcome group = RunKvctl({"lease"});
  EXPECT_EQ(group.code, 0);
  EXPECT_THAT(group.out, HasSubstr("lease keep-alive"));
  EXPECT_THAT(group.out, ::testing::Not(HasSubstr("compaction")));
  EXPECT_THAT(RunKvctl({"help", "put"}).out, HasSubstr("--ignore-lease"));
}

TEST(CommandLine, WrongUse_HasEtcdctlsCodesAndTexts) {
  EXPECT_THAT(RunKvctl({"bogus"}).err, StartsWith("Error: unknown command \"bogus\" for \"kvctl\"\n"));
  EXPECT_EQ(RunKvctl({"bogus"}).code, kExitError);
  EXPECT_THAT(RunKvctl({"get", "a", "--bogus"}).err, StartsWith("Error: unknown flag: --bogus\n"));
  EXPECT_EQ(RunKvctl({"get", "a", "--bogus"}).code, kExitError);
  EXPECT_EQ(RunKvctl({"get"}).code, kExitBadArgs);
  EXPECT_EQ(RunKvctl({"get", "a", "-w", "xml"}).code, kExitBadFeature);
  EXPECT_EQ(RunKvctl({"get", "a", "-w", "xml"}).err, "Error: unsupported output format\n");
  EXPECT_EQ(RunKvctl({"lease", "grant", "x"}).err,
            "Error: bad TTL (strconv.ParseInt: parsing \"x\": invalid syntax)\n");
  EXPECT_EQ(RunKvctl({"txn"}, "bogus\n").code, kExitInvalidInput);
  EXPECT_EQ(RunKvctl({"txn"}, "\nbogus x\n").err, "Error: invalid txn request: bogus x\n");
  EXPECT_EQ(RunKvctl({"txn"}, "\n").code, kExitInvalidInput);
  EXPECT_EQ(RunKvctl({"watch", "a", "--"}).code, kExitBadArgs);
  EXPECT_EQ(RunKvctl({"watch", "a"}, "", {{"ETCDCTL_WATCH_KEY", "b"}}).code, kExitBadArgs);
  EXPECT_EQ(RunKvctl({"get", "a", "--cert=/nonexistent"}).code, kExitBadArgs);
  EXPECT_EQ(RunKvctl({"downgrade", "enable"}).err, "Error: TARGET_VERSION not provided\n");
  EXPECT_EQ(RunKvctl({"downgrade", "validate", "3.6", "x"}).code, kExitBadArgs);
}

// Wrong arguments are found before a password is asked for.
TEST(CommandLine, UsersAndRoles_WrongUse) {
  const auto error_of = [](std::vector<std::string> args, const std::string& input = "") {
    args.push_back("--user=root");
    const Outcome outcome = RunKvctl(args, input);
    EXPECT_EQ(outcome.code, kExitBadArgs) << outcome.err;
    EXPECT_THAT(outcome.out, ::testing::Not(HasSubstr("Password: "))) << outcome.out;
    return outcome.err;
  };
  EXPECT_EQ(error_of({"user", "add"}), "Error: user add command requires user name as its argument\n");
  EXPECT_EQ(error_of({"user", "add", ":x"}), "Error: empty user name is not allowed\n");
  EXPECT_EQ(error_of({"user", "add", "a"}, "\n"), "Error: empty password\n");
  EXPECT_EQ(error_of({"user", "add", "a:"}), "Error: empty password\n");
  for (const char* command : {"add", "passwd"}) {
    for (const char* input : {"", " \r\n", "\nsecret\n"})
      EXPECT_EQ(error_of({"user", command, "a", "--interactive=false"}, input), "Error: empty password\n");
  }
  EXPECT_EQ(error_of({"user", "passwd", "a"}, "b\nc\n"), "Error: given passwords are different\n");
  EXPECT_EQ(error_of({"role", "grant-permission", "r", "execute", "k"}),
            "Error: invalid permission type: execute\n");
  EXPECT_EQ(error_of({"role", "grant-permission", "r", "read", "k", "--prefix", "--from-key"}),
            "Error: --from-key and --prefix flags are mutually exclusive\n");
  EXPECT_EQ(error_of({"role", "revoke-permission", "r", "k", "l", "--prefix"}),
            "Error: unexpected endkey argument with --prefix flag\n");
  EXPECT_EQ(error_of({"auth", "can", "a", "watch", "k"}),
            "Error: unknown operation watch, expecting get, put or delete\n");
  EXPECT_EQ(error_of({"auth", "can", "a", "put", "k", "l"}), "Error: a put has a single key\n");
}

TEST(CommandLine, NewPassword_IsAskedForTwice) {
  const Outcome outcome = RunKvctl({"user", "add", "a", "--endpoints=127.0.0.1:1", "--command-timeout=100ms"},
                                   "secret\nsecret\n");
  EXPECT_EQ(outcome.out, "Password of a: \nType password of a again for confirmation: \n");
  EXPECT_EQ(outcome.code, kExitError);
}

TEST(CommandLine, LoginFails_EveryCommandHasTheSameCode) {
  for (const std::string command : {"get", "lock"}) {
    const Outcome outcome = RunKvctl(
        {command, "a", "--user=root", "--endpoints=127.0.0.1:1", "--command-timeout=100ms"}, "secret\n");
    EXPECT_EQ(outcome.out, "Password: \n");
    EXPECT_EQ(outcome.err, "Error: context deadline exceeded (127.0.0.1:1: Connection refused)\n");
    EXPECT_EQ(outcome.code, kExitBadConnection) << command;
  }
}

// No member listens, so a command that tries to send something ends with a timeout.
Outcome RunUnconnected(std::vector<std::string> args, const std::string& input = "",
                       const std::map<std::string, std::string>& variables = {}) {
  args.insert(args.end(), {"--endpoints=127.0.0.1:1", "--command-timeout=1ms"});
  return RunKvctl(args, input, variables);
}

TEST(CommandLine, VariablesOfEtcd2_AreRefusedWithoutTheirSuccessor) {
  const Outcome outcome = RunUnconnected({"get", "k"}, "", {{"ETCDCTL_USERNAME", "a"}});
  EXPECT_EQ(outcome.code, kExitBadArgs);
  EXPECT_THAT(outcome.err, HasSubstr("ETCDCTL_USERNAME has no effect. Use --user"));
  EXPECT_THAT(RunUnconnected({"get", "k"}, "", {{"ETCDCTL_API", "2"}, {"ETCDCTL_PEERS", "a:1"}}).err,
              HasSubstr("Unset ETCDCTL_API.\nError: context deadline exceeded"));
  EXPECT_EQ(RunKvctl({"version"}, "", {{"ETCDCTL_PEERS", "a:1"}}).code, 0);
}

TEST(CommandLine, UnknownWord_NamesWhatToUse) {
  const std::pair<std::vector<std::string>, std::string> cases[] = {
      {{"memebr", "list"}, "Did you mean \"member\"?"},
      {{"member", "lsit"}, "Did you mean \"member list\"?"},
      {{"health"}, "Did you mean \"endpoint health\"?"},
      {{"gte", "a", "--prefix"}, "Did you mean \"get\"?"},
      {{"delete", "a"}, "Did you mean \"del\"?"},
      {{"snapshot", "restore", "a"}, "kvutl snapshot restore"},
      {{"mkdir", "a"}, "no directories"},
      {{"get", "a", "--prefx"}, "Did you mean --prefix?"},
      {{"-endpoints=a:1", "get", "a"}, "Did you mean --endpoints?"},
      {{"--endpoint", "http://a:1", "member", "list"}, "unknown flag: --endpoint\nUse --endpoints."},
      {{"-C", "http://a:1"}, "Use --endpoints."},
      {{"-o", "json", "member", "list"}, "-w json"},
      {{"-u", "root:secret", "get", "a"}, "Use --user"},
      {{"-uroot:secret", "get", "a"}, "Use --user"},
      {{"-user", "root:secret", "get", "a"}, "Did you mean --user?"},
      {{"-password", "secret", "get", "a"}, "Did you mean --password?"},
      {{"-wjson", "bogus"}, "unknown command \"bogus\""},
      {{"get", "a", "--endpoints=http://root:secret@127.0.0.1:1", "--command-timeout=1ms"},
       "root:xxxxx@127.0.0.1:1"},
      {{"-u", "root:secret", "bogus"}, "Use --user"},
      {{"set", "k", "v", "--ttl", "5"}, "lease grant"},
      {{"ls", "-p"}, "Leave it out"},
      {{"put", "k", "-1"}, "Put -- before"}};
  for (const auto& [words, advice] : cases) {
    const Outcome outcome = RunKvctl(words);
    EXPECT_EQ(outcome.code, kExitError) << advice;
    EXPECT_THAT(outcome.err, HasSubstr(advice));
    EXPECT_THAT(outcome.err, ::testing::Not(HasSubstr("secret")));
  }
}

TEST(CommandLine, FlagOfTheCommand_MayStandBeforeIt) {
  EXPECT_THAT(RunKvctl({"--limit", "3", "get", "-h"}).out, HasSubstr("kvctl get KEY"));
  EXPECT_THAT(RunKvctl({"--prefix", "get", "-h"}).out, HasSubstr("kvctl get KEY"));
  EXPECT_EQ(RunKvctl({"--version"}).out, RunKvctl({"version"}).out);
}

TEST(CommandLine, SurplusArguments_EachCommandRefusesThem) {
  for (const Manual::Group& group : KvctlManual().groups) {
    for (const auto& page : group.pages) {
      std::vector<std::string> args = absl::StrSplit(std::string(page.command), ' ');
      if (args[0] == "lock" || args[0] == "completion") continue;
      args.insert(args.end(), {"1", "read", "3", "4", "5"});
      EXPECT_EQ(RunUnconnected(args).code, kExitBadArgs) << page.command;
    }
  }
}

TEST(CommandLine, InputWithoutEffect_IsRefusedBeforeAnythingIsSent) {
  const std::tuple<std::vector<std::string>, std::string, std::string> cases[] = {
      {{"put", "k", "hello", "world"}, "", "put takes KEY [VALUE]. Quote"},
      {{"txn"}, "val(\"k\") = \"1\" && val(\"k\") = \"2\"\n\n\n\n", "a line of its own"},
      {{"txn"}, "\nput k {\"a\": \"b\"}\n\n\n", "line 2: too many arguments: put takes KEY VALUE"},
      {{"txn"}, "\nget k\n\nget k\ndel a b c\n", "line 5: too many arguments"},
      {{"txn"}, "\n\n\nput k v\n", "after the third block"},
      {{"txn"}, "val(\"k\") = \"1\"\n", "ends in the compares"},
      {{"txn"}, "\nput k v\n", "ends in the success requests"},
      {{"txn"}, "\n\nput k 12", "may be cut off"},
      {{"txn"}, "\n\nput k\nput l v\n", "put command needs"},
      {{"txn"}, "\n\nput k v\n", "can never run"},
      {{"txn", "-i"}, "\nput k v\n\nget k\n\n", "can never run"},
      {{"user", "add", "a", "--interactive=false"}, "b c\n", "one word"},
      {{"user", "add", "system:node", "--interactive=false"}, "b\n", "two passwords"},
      {{"user", "add", "a", "--no-password", "--new-user-password=b"}, "", "has no effect"},
      {{"role", "grant-permission", "r", "read", "", "z"}, "", "END has no effect"},
      {{"watch", "-i", "k"}, "", "takes no arguments"},
      {{"watch", "-i", "--prefix"}, "", "--prefix has no effect"},
      {{"elect", "-l", "e", "--ttl=5"}, "", "--ttl has no effect"},
      {{"make-mirror", "127.0.0.1:1", "--dest-password=b"}, "", "without --dest-user"},
      {{"make-mirror", "127.0.0.1:1", "--prune", "--keep-extra"}, "", "with --prune"},
      {{"make-mirror", "127.0.0.1:1", "--prune", "--rev=5"}, "", "with --rev"},
      {{"del", "k", "--user=a:b", "--auth-jwt-token=t"}, "", "--user has no effect"},
      {{"del", "k", "--user=a"}, "\n", "the password is empty"}};
  for (const auto& [args, input, cause] : cases) {
    const Outcome outcome = RunUnconnected(args, input);
    EXPECT_NE(outcome.code, 0) << cause;
    EXPECT_THAT(outcome.err, HasSubstr(cause));
    EXPECT_THAT(outcome.err, ::testing::Not(HasSubstr("deadline")));
  }
}

TEST(CommandLine, WholeInput_IsSent) {
  const std::pair<std::vector<std::string>, std::string> cases[] = {
      {{"put", "k", "hello world"}, ""},
      {{"txn"}, "val(\"k\") = \"1\" \r\n\r\nput k \"a b\" --prev-kv\n\n\n\n"},
      {{"txn"}, "\nput k v\n\n"},
      {{"txn", "-i"}, "val(\"k\") = \"1\"\n\n\nput k v\n  "},
      {{"user", "add", "a:b", "--interactive=false"}, "\n"},
      {{"user", "add", "a", "--interactive=false"}, "b\r\n"}};
  for (const auto& [args, input] : cases)
    EXPECT_THAT(RunUnconnected(args, input).err, StartsWith("Error: context deadline exceeded")) << input;
}

TEST(MemberNames, SeveralMatches_AreAnError) {
  etcdserverpb::MemberListResponse list;
  for (const auto& [id, name] : {std::pair(0xa1U, "twin"), {0xa2U, "twin"}, {0xa3U, "a1"}, {0xa4U, ""}}) {
    etcdserverpb::Member& added = *list.add_members();
    added.set_id(id);
    added.set_name(name);
  }
  const etcdserverpb::Member* member = nullptr;
  EXPECT_THAT(FindMember(list, "twin", &member).message, HasSubstr("twin (a1) and twin (a2)"));
  EXPECT_EQ(FindMember(list, "a1", &member).code, kExitBadArgs);
  ASSERT_TRUE(FindMember(list, "0a1", &member).ok());
  EXPECT_EQ(member, &list.members(0));
  for (const int added : {0, 1}) {
    ASSERT_TRUE(FindMember(list, "twin", &member, &list.members(added)).ok());
    EXPECT_EQ(member, &list.members(1 - added));
  }
  ASSERT_TRUE(FindMember(list, "", &member).ok());
  EXPECT_EQ(member, nullptr);
}

TEST(CommandLine, TimeoutBeforeTheFirstAttempt_NamesTheUnreachableEndpoint) {
  const Outcome outcome = RunKvctl({"get", "a", "--endpoints=127.0.0.1:1", "--command-timeout=1us"});
  EXPECT_THAT(outcome.err, HasSubstr("127.0.0.1:1: Connection refused"));
  EXPECT_THAT(outcome.err, ::testing::Not(HasSubstr("slow")));
}

// Nothing listens on port 1: every endpoint is tried until the time is over.
TEST(CommandLine, NoEndpointCanBeReached) {
  const Outcome outcome =
      RunKvctl({"get", "a", "--endpoints=127.0.0.1:1,127.0.0.1:1", "--command-timeout=300ms"});
  EXPECT_EQ(outcome.code, kExitError);
  EXPECT_EQ(outcome.err,
            "Error: context deadline exceeded (127.0.0.1:1: Connection refused; 127.0.0.1:1: Connection "
            "refused)\n");
  const Outcome health =
      RunKvctl({"endpoint", "health", "--endpoints=127.0.0.1:1", "--command-timeout=300ms"});
  EXPECT_EQ(health.code, kExitError);
  EXPECT_EQ(health.err,
            "127.0.0.1:1 is unhealthy: failed to commit proposal: context deadline exceeded "
            "(Connection refused)\nError: unhealthy cluster\n");
}

}  // namespace
}  // namespace kvd::ctl
