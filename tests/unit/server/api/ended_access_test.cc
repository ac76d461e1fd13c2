// When a token ends, and that a caller without a permission changes nothing. Each test runs with both kinds of tokens.
#include <map>
#include <memory>
#include <set>
#include <string>

#include "authentication_fixture.h"
#include "base/strings.h"
#include "server/requests/methods.h"
#include "v3electionpb/v3election.pb.h"
#include "v3lockpb/v3lock.pb.h"

namespace kvd::server {
namespace {

constexpr char kSigningSecret[] = "the secret of the members";

// A base class, because the gate borrows the signer.
class WithTokenSigner {
 protected:
  WithTokenSigner() {
    EXPECT_TRUE(base::WriteFileAtomically(key_files_, "/key", kSigningSecret).ok());
    signer_ =
        *JwtTokens::Create({.method = "HS256", .private_key_file = "/key"}, key_files_, signer_time_.clock());
  }

  base::MemFileSystem key_files_;
  base::SimScheduler signer_time_{1};
  std::unique_ptr<JwtTokens> signer_;
};

// The parameter: whether tokens are JSON Web Tokens. Calls go to the first of three members.
class EndedAccess : public ::testing::WithParamInterface<bool>,
                    public WithTokenSigner,
                    public AuthenticationTest {
 protected:
  static constexpr int kQuotaBytes = 500'000;

  EndedAccess() : AuthenticationTest(ThreeMembers(), {.jwt = GetParam() ? signer_.get() : nullptr}) {}

  static sim::SimCluster::Options ThreeMembers() {
    sim::SimCluster::Options options{.members = 3, .seed = kSeed};
    options.node.settings.quota_backend_bytes = kQuotaBytes;
    options.node.limits.max_pending_bytes = 1'000'000;
    return options;
  }

  // A request that passes the checks of its fields.
  static std::string RequestFor(const std::string& method) {
    v3electionpb::LeaderKey leader;
    leader.set_name("e");
    leader.set_key("e/1");
    v3electionpb::ProclaimRequest proclaim;
    *proclaim.mutable_leader() = leader;
    v3electionpb::ResignRequest resign;
    *resign.mutable_leader() = leader;
    v3lockpb::UnlockRequest unlock;
    unlock.set_key("l/1");
    pb::CompactionRequest compaction;
    compaction.set_revision(1);
    pb::DeleteRangeRequest remove;
    remove.set_key("a");
    pb::MemberAddRequest add;
    add.add_peerurls("http://127.0.0.1:1");
    pb::MemberUpdateRequest update;
    update.add_peerurls("http://127.0.0.1:1");
    pb::TxnRequest txn;
    *txn.add_success()->mutable_request_put() = PutOf("a");
    pb::AuthUserGetRequest user;
    user.set_name("ann");
    const std::map<std::string, std::string> requests = {
        {"/etcdserverpb.KV/Range", RangeOf("a").SerializeAsString()},
        {"/etcdserverpb.KV/RangeStream", RangeOf("a").SerializeAsString()},
        {"/etcdserverpb.KV/Put", PutOf("a").SerializeAsString()},
        {"/etcdserverpb.KV/DeleteRange", remove.SerializeAsString()},
        {"/etcdserverpb.KV/Txn", txn.SerializeAsString()},
        {"/etcdserverpb.KV/Compact", compaction.SerializeAsString()},
        {"/etcdserverpb.Auth/UserGet", user.SerializeAsString()},
        {"/etcdserverpb.Cluster/MemberAdd", add.SerializeAsString()},
        {"/etcdserverpb.Cluster/MemberUpdate", update.SerializeAsString()},
        {"/v3electionpb.Election/Proclaim", proclaim.SerializeAsString()},
        {"/v3electionpb.Election/Resign", resign.SerializeAsString()},
        {"/v3lockpb.Lock/Unlock", unlock.SerializeAsString()},
    };
    return requests.contains(method) ? requests.at(method) : "";
  }

  std::string RefusalOf(const std::string& method, const support::FakeMetadata& metadata) {
    const net::GrpcMethod::Kind kind = methods_.Find(method)->kind;
    if (kind == net::GrpcMethod::Kind::kUnary) {
      auto call = Start(method, RequestFor(method), metadata);
      EXPECT_TRUE(cluster_.RunUntil([&] { return call->finished(); }));
      return call->error();
    }
    auto stream = Open(method, RequestFor(method), metadata);
    if (method == "/etcdserverpb.Watch/Watch") {
      pb::WatchRequest watch;
      watch.mutable_create_request()->set_key("a");
      stream->Send(watch.SerializeAsString());
      const auto response = Await<pb::WatchResponse>(*stream, 1);
      EXPECT_TRUE(response.created() && response.canceled());
      EXPECT_EQ(response.watch_id(), -1);
      return std::string(WithoutRpcCode(response.cancel_reason()));
    }
    if (kind == net::GrpcMethod::Kind::kBidi) stream->Send("");
    EXPECT_TRUE(cluster_.RunUntil([&] { return stream->finished(); }));
    EXPECT_TRUE(stream->messages().empty());
    return stream->error();
  }

  // No method may forget to ask who calls. A new one must be added to this list, or refuse.
  void ExpectEveryMethodRefuses(const support::FakeMetadata& metadata,
                                Error error = Error::kInvalidAuthToken) {
    const std::set<std::string_view> open = {"/etcdserverpb.Auth/Authenticate",
                                             "/etcdserverpb.Auth/AuthStatus", "/grpc.health.v1.Health/Check",
                                             "/grpc.health.v1.Health/Watch"};
    const uint64_t before = SettledLogEnd();
    for (const ApiMethod& method : ApiMethods()) {
      if (open.contains(method.name)) continue;
      SCOPED_TRACE(method.name);
      ASSERT_EQ(RefusalOf(std::string(method.name), metadata), ErrorText(error));
    }
    EXPECT_EQ(SettledLogEnd(), before);
  }

  uint64_t SettledLogEnd() {
    cluster_.RunFor(std::chrono::seconds(10));
    return cluster_.node(0).replica().state().last_index;
  }
  void CutOff(bool cut) {
    cluster_.Isolate(0, cut);
    cluster_.RunFor(std::chrono::seconds(10));
  }
  // Returns a token of the new administrator "bob".
  std::string AddBob() {
    AddUser("bob", "pw");
    GrantRole("bob", "root");
    return LogIn("bob", "pw");
  }
  void DeleteBob() {
    pb::AuthUserDeleteRequest remove;
    remove.set_name("bob");
    EXPECT_EQ(As(root_, "Auth/UserDelete", remove), "");
  }
  void ApplyAtSecondMember(RequestField field, const google::protobuf::MessageLite& request) {
    Gate gate(cluster_.node(1));
    bool done = false;
    gate.Propose(gate.OwnIdentity(), field, request.SerializeAsString(), [&done](ApplyOutcome&& outcome) {
      EXPECT_EQ(outcome.error, Error::kOk);
      done = true;
    });
    ASSERT_TRUE(cluster_.RunUntil([&] { return done; }));
  }
  void HangDatabase(bool hangs) {
    cluster_.Hang(0, /*log=*/false, /*database=*/hangs);
    ApplyAtSecondMember(RequestField::kPut, PutOf("a"));
    cluster_.RunFor(std::chrono::seconds(20));
    ASSERT_EQ(gate_.phase(), hangs ? ServicePhase::kOutOfService : ServicePhase::kServing);
  }
  std::string StatusWith(const std::string& token) {
    return As(token, "Maintenance/Status", pb::StatusRequest());
  }
  static std::string SignedByOthers(const std::string& user, uint64_t revision,
                                    const std::string& more = "") {
    return (*JwtKey::Create("HS256", kSigningSecret, ""))
        ->Sign(base::StrCat(R"({"username":")", user, R"(","revision":)", revision, more, "}"));
  }
  bool SecondMemberAccepts(const std::string& token) {
    const Gate gate(cluster_.node(1), {.jwt = gate_.jwt()});
    const auto call = support::FakeStreamCall::New(PathOf("Maintenance/Snapshot"), *io_, {{"token", token}});
    return gate.CallerOf(*call).refused == Error::kOk;
  }
};
INSTANTIATE_TEST_SUITE_P(Tokens, EndedAccess, ::testing::Bool());

TEST_P(EndedAccess, NoToken_EveryMethodRefuses) {
  ExpectEveryMethodRefuses({}, Error::kUserEmpty);
}

TEST_P(EndedAccess, InventedToken_EveryMethodRefuses) {
  for (const char* token : {"", "x.1", "a.b.c", "local-1-x.0", "recovery-"})
    ExpectEveryMethodRefuses({{"token", token}});
}

TEST_P(EndedAccess, ExpiredToken_EveryMethodRefuses) {
  cluster_.RunFor(std::chrono::minutes(6));
  signer_time_.RunFor(std::chrono::minutes(6));
  ExpectEveryMethodRefuses({{"token", root_}});
}

TEST_P(EndedAccess, ChangedPassword_EveryMethodRefuses) {
  EXPECT_EQ(As(root_, "Auth/UserChangePassword", NewPassword("root", "new")), "");
  ExpectEveryMethodRefuses({{"token", root_}});
  EXPECT_EQ(As(LogIn("root", "new"), "Auth/UserChangePassword", NewPassword("root", "root-pw")), "");
  EXPECT_EQ(StatusWith(root_), kBadToken) << "the former password does not bring it back";
}

TEST_P(EndedAccess, DeletedUser_EveryMethodRefuses) {
  const std::string token = AddBob();
  DeleteBob();
  ExpectEveryMethodRefuses({{"token", token}});
  AddBob();
  ExpectEveryMethodRefuses({{"token", token}});
}

TEST_P(EndedAccess, ChangesOfOtherUsers_KeepTheTokenOfAnAdministrator) {
  AddBob();
  Permit("m", "");
  GrantRole("root", "some");
  EXPECT_EQ(As(root_, "Auth/UserChangePassword", NewPassword("bob", "new")), "");
  DeleteBob();
  EXPECT_EQ(StatusWith(root_), "");
}

TEST_P(EndedAccess, MemberHasMissedThePasswordChange_OldTokenChangesNoUser) {
  CutOff(true);
  ApplyAtSecondMember(RequestField::kAuthUserChangePassword, NewPassword("root", ""));
  const auto change =
      Start("Auth/UserChangePassword", NewPassword("root", "mine").SerializeAsString(), {{"token", root_}});
  const auto disable = Start("Auth/AuthDisable", "", {{"token", root_}});
  CutOff(false);
  EXPECT_EQ(change->error(), ErrorText(Error::kInvalidAuthToken));
  EXPECT_EQ(disable->error(), ErrorText(Error::kInvalidAuthToken));
}

TEST_P(EndedAccess, MemberHasMissedThatAuthenticationIsOff_RefusesNoWrite) {
  CutOff(true);
  ApplyAtSecondMember(RequestField::kAuthDisable, pb::AuthDisableRequest());
  const auto small = Start("KV/Put", PutOf("x"));
  const auto large = Start("KV/Put", PutOf(std::string(100'000, 'x')));
  CutOff(false);
  EXPECT_TRUE(small->finished() && large->finished());
  EXPECT_EQ(small->error() + large->error(), "");
}

TEST_P(EndedAccess, ManyRefusedWritesWithoutALeader_FewWaitInMemory) {
  CutOff(true);
  for (int round = 0; round < 2; ++round) {
    int waiting = 0;
    for (int i = 0; i < 10; ++i) {
      const auto put = Start("KV/Put", PutOf(std::string(100'000, 'x')));
      Pause(std::chrono::milliseconds(100));
      waiting += put->finished() ? 0 : 1;
    }
    EXPECT_EQ(waiting, 3);
    cluster_.RunFor(std::chrono::seconds(10));
  }
}

TEST_P(EndedAccess, RecoveryToken_OpensNoKeyAndEndsWithTheNextLeader) {
  const support::FakeMetadata recovery = {{kRecoveryLoginKey, "true"}};
  pb::RangeRequest stale = RangeOf("a");
  stale.set_serializable(true);
  cluster_.Isolate(0, true);
  const std::string token = LogIn("root", "root-pw", recovery);
  EXPECT_EQ(As(token, "KV/Range", stale), "14 etcdserver: no leader");
  EXPECT_EQ(TryLogIn("root", "wrong", recovery), kLoginFailed);
  EXPECT_NE(TryLogIn("root", "root-pw"), "");
  EXPECT_EQ(StatusWith(token), "");
  EXPECT_FALSE(SecondMemberAccepts(token));
  CutOff(false);
  ExpectEveryMethodRefuses({{"token", token}});
  EXPECT_EQ(As(LogIn("root", "root-pw", recovery), "KV/Range", stale), "");
  CutOff(true);
  EXPECT_EQ(StatusWith(token), kBadToken) << "at the next loss of the leader";
}

TEST_P(EndedAccess, LoginOutOfService_CountsOnlyThereAndEndsWithItsPassword) {
  HangDatabase(true);
  const std::string token = LogIn("root", "root-pw");
  cluster_.RunFor(std::chrono::seconds(10));
  EXPECT_EQ(StatusWith(token), "");
  EXPECT_FALSE(SecondMemberAccepts(token));
  HangDatabase(false);
  EXPECT_EQ(As(token, "KV/Put", PutOf("a")), "");
  EXPECT_FALSE(SecondMemberAccepts(token));
  ApplyAtSecondMember(RequestField::kAuthUserChangePassword, NewPassword("root", ""));
  ExpectEveryMethodRefuses({{"token", token}});
}

TEST_P(EndedAccess, LoginOutOfServiceWithAFormerPassword_EndsWhenTheMemberServes) {
  HangDatabase(true);
  ApplyAtSecondMember(RequestField::kAuthUserChangePassword, NewPassword("root", ""));
  const std::string token = LogIn("root", "root-pw");
  HangDatabase(false);
  ExpectEveryMethodRefuses({{"token", token}});
}

TEST_P(EndedAccess, LoginOutOfService_UseProlongsItOnlyWithSimpleTokens) {
  HangDatabase(true);
  const std::string token = LogIn("root", "root-pw");
  HangDatabase(false);
  cluster_.RunFor(std::chrono::minutes(3));
  EXPECT_EQ(StatusWith(token), "");
  cluster_.RunFor(std::chrono::minutes(3));
  EXPECT_EQ(StatusWith(token), GetParam() ? kBadToken : "");
}

TEST_P(EndedAccess, RequestsWithoutPermission_ChangeNeitherLogNorAlarms) {
  const uint64_t before = SettledLogEnd();
  pb::PutRequest beyond_quota = PutOf("x");
  beyond_quota.set_value(std::string(kQuotaBytes, 'v'));
  pb::DeleteRangeRequest remove;
  remove.set_key("x");
  EXPECT_EQ(As(ann_, "KV/DeleteRange", remove), kDenied);
  EXPECT_EQ(As(ann_, "KV/Put", beyond_quota), kDenied);
  EXPECT_EQ(As(ann_, "Auth/RoleAdd", pb::AuthRoleAddRequest()), kDenied);
  EXPECT_EQ(Result("KV/Put", beyond_quota, {}), kNoUser);
  beyond_quota.set_value(std::string(1'600'000, 'v'));
  EXPECT_EQ(As(ann_, "KV/Put", beyond_quota), "3 etcdserver: request is too large");
  // These three name nothing that needs a permission.
  pb::TxnRequest without_keys;
  without_keys.add_success()->mutable_request_txn();
  EXPECT_EQ(Result("KV/Txn", without_keys, {}), kNoUser);
  EXPECT_EQ(Result("Auth/UserGet", pb::AuthUserGetRequest(), {}), kNoUser);
  EXPECT_EQ(Result("Auth/AuthStatus", pb::AuthStatusRequest(), {}), "");
  EXPECT_EQ(SettledLogEnd(), before);
  EXPECT_FALSE(gate_.maintenance().Health().no_space);
}

TEST_P(EndedAccess, RefusedWrites_UseNoLimitOfOthers) {
  pb::LeaseGrantRequest grant;
  grant.set_id(7);
  grant.set_ttl(1000);
  EXPECT_EQ(As(root_, "Lease/LeaseGrant", grant), "");
  pb::PutRequest limit = PutOf("/_kvd/limits/a", grant.id());
  limit.set_value(R"({"writes_per_second":5})");
  EXPECT_EQ(As(root_, "KV/Put", limit), "");
  // The user may write the key, but not use the lease.
  for (int i = 0; i < 50; ++i) Start("KV/Put", PutOf("a", grant.id()).SerializeAsString(), {{"token", ann_}});
  const base::Nanos begun = io_->clock().Monotonic();
  EXPECT_EQ(As(root_, "KV/Put", PutOf("a")), "");
  EXPECT_LT(io_->clock().Monotonic() - begun, std::chrono::milliseconds(150))
      << "it has not waited for a turn";
  cluster_.RunFor(std::chrono::seconds(1));
}

using EndedWebToken = EndedAccess;
INSTANTIATE_TEST_SUITE_P(Tokens, EndedWebToken, ::testing::Values(true));

TEST_P(EndedWebToken, SignedByOthers_EndsWithItsUserOnly) {
  AddBob();
  const std::string token = SignedByOthers("bob", gate_.auth().revision());
  EXPECT_EQ(As(token, "Auth/UserChangePassword", NewPassword("bob", "new")), "");
  EXPECT_EQ(As(token, "Auth/UserList", pb::AuthUserListRequest()), "");
  EXPECT_EQ(As(token, "KV/Range", RangeOf("a")), "3 etcdserver: revision of auth store is old");
  DeleteBob();
  ExpectEveryMethodRefuses({{"token", token}});
}

TEST_P(EndedWebToken, OtherPasswordId_CountsOnlyAtItsOwnRevision) {
  const std::string claim = R"(,"kvd_password_id":"1")";
  const uint64_t revision = gate_.auth().revision();
  EXPECT_EQ(StatusWith(SignedByOthers("root", revision, claim)), "") << "from a member with another salt";
  EXPECT_EQ(StatusWith(SignedByOthers("root", revision - 1, claim)), kBadToken);
  EXPECT_EQ(StatusWith(SignedByOthers("root", revision + 1, claim)), kBadToken) << "from before a restore";
}

TEST_P(EndedWebToken, MemberDoesNotKnowTheUserYet_AcceptsTheToken) {
  CutOff(true);
  pb::AuthUserAddRequest user;
  user.set_name("bob");
  ApplyAtSecondMember(RequestField::kAuthUserAdd, user);
  const std::string token = SignedByOthers("bob", cluster_.node(1).auth().revision());
  EXPECT_EQ(StatusWith(token), "");
  cluster_.Isolate(0, false);
  EXPECT_EQ(As(token, "Lease/LeaseLeases", pb::LeaseLeasesRequest()), "");
}

}  // namespace
}  // namespace kvd::server
