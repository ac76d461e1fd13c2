// Random programs of KV, lease and watch operations, for running on two servers side by side. Some of them also
// change users and roles, and make their requests in the name of different users.
//
// Revisions in a program are relative to its start, so that it can run at any revision: Materialise adds the
// revision at the start. Thread-safety: thread-compatible.
#pragma once

#include <cstdint>
#include <iterator>
#include <limits>
#include <random>
#include <string>
#include <variant>
#include <vector>

#include "etcdserverpb/rpc.pb.h"

namespace kvd::diff {

// A grant whose result depends on the server (an ID that it chooses, a TTL that it raises). The lease is
// revoked at once.
struct PassingGrant {
  etcdserverpb::LeaseGrantRequest request;
};

using Step = std::variant<
    etcdserverpb::RangeRequest, etcdserverpb::PutRequest, etcdserverpb::DeleteRangeRequest,
    etcdserverpb::TxnRequest, etcdserverpb::CompactionRequest, etcdserverpb::LeaseGrantRequest, PassingGrant,
    etcdserverpb::LeaseRevokeRequest, etcdserverpb::LeaseTimeToLiveRequest, etcdserverpb::LeaseLeasesRequest,
    etcdserverpb::LeaseKeepAliveRequest, etcdserverpb::HashKVRequest, etcdserverpb::WatchCreateRequest,
    etcdserverpb::WatchCancelRequest, etcdserverpb::WatchProgressRequest,
    // Whether it succeeds decides in whose name the later steps are made: the user's, or nobody's.
    etcdserverpb::AuthenticateRequest, etcdserverpb::AuthEnableRequest, etcdserverpb::AuthDisableRequest,
    etcdserverpb::AuthStatusRequest, etcdserverpb::AuthUserAddRequest, etcdserverpb::AuthUserGetRequest,
    etcdserverpb::AuthUserListRequest, etcdserverpb::AuthUserDeleteRequest,
    etcdserverpb::AuthUserChangePasswordRequest, etcdserverpb::AuthUserGrantRoleRequest,
    etcdserverpb::AuthUserRevokeRoleRequest, etcdserverpb::AuthRoleAddRequest,
    etcdserverpb::AuthRoleGetRequest, etcdserverpb::AuthRoleListRequest, etcdserverpb::AuthRoleDeleteRequest,
    etcdserverpb::AuthRoleGrantPermissionRequest, etcdserverpb::AuthRoleRevokePermissionRequest>;
using Program = std::vector<Step>;

// Absolute revisions: 0, and these.
constexpr int64_t kMinusOne = std::numeric_limits<int64_t>::min();
constexpr int64_t kLargest = std::numeric_limits<int64_t>::max();

constexpr const char* kUsers[] = {"root", "ann", "bob", "cat"};
constexpr const char* kRoles[] = {"root", "some", "more", "other"};
// The user root always has this password, so that authentication can be switched off after any program.
constexpr char kPassword[] = "pw";
// Logs root in.
etcdserverpb::AuthenticateRequest LoginOfRoot();

// The step with its revisions counted from `base`.
Step Materialise(const Step& step, int64_t base);
std::string ToString(const Step& step);

class Generator {
 public:
  // `with_users`: some programs have users, roles and permissions.
  explicit Generator(uint64_t seed, bool with_users = false) : random_(seed), with_users_(with_users) {}
  Program Make(int steps);

 private:
  uint64_t Pick(uint64_t bound) { return std::uniform_int_distribution<uint64_t>(0, bound - 1)(random_); }
  bool Chance(int percent) { return Pick(100) < static_cast<uint64_t>(percent); }

  Step MakeStep();
  Step MakeLeaseStep();
  Step MakeWatchStep();
  void MakeUsers(Program* program);
  Step MakeUserStep();
  Step MakeRoleStep();
  etcdserverpb::AuthUserAddRequest AddUser(const std::string& name);
  etcdserverpb::AuthRoleGrantPermissionRequest Permit(const std::string& role);
  etcdserverpb::AuthenticateRequest LogIn();
  std::string User() { return Chance(2) ? "" : kUsers[Pick(std::size(kUsers))]; }
  std::string Role() { return Chance(2) ? "" : kRoles[Pick(std::size(kRoles))]; }
  std::string Key();
  std::string Value();
  int64_t LeaseId();
  int64_t Revision();
  int64_t RevisionOrLatest();
  template <typename Request>
  void SetInterval(Request* request);
  etcdserverpb::PutRequest Put(bool in_txn);
  etcdserverpb::RangeRequest Range(bool in_txn);
  etcdserverpb::DeleteRangeRequest Delete();
  etcdserverpb::Compare Compare();
  etcdserverpb::TxnRequest Txn(int depth);
  etcdserverpb::TxnRequest LargeTxn();
  etcdserverpb::WatchCreateRequest Watch();

  std::mt19937_64 random_;
  const bool with_users_;
  bool has_users_ = false;  // the program that is being made
  int64_t writes_ = 0;      // the approximate revision
};

}  // namespace kvd::diff
