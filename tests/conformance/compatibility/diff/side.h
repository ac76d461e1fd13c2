// One of the two servers: makes single calls and keeps one watch stream.
//
// Thread-safety: one thread; a watch stream has a thread of its own that reads.
#pragma once

#include <chrono>
#include <condition_variable>
#include <cstdint>
#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <thread>
#include <vector>

#include "etcdserverpb/rpc.grpc.pb.h"
#include "program.h"

namespace kvd::diff {

using Response = std::variant<
    std::monostate, etcdserverpb::RangeResponse, etcdserverpb::PutResponse, etcdserverpb::DeleteRangeResponse,
    etcdserverpb::TxnResponse, etcdserverpb::CompactionResponse, etcdserverpb::LeaseGrantResponse,
    etcdserverpb::LeaseRevokeResponse, etcdserverpb::LeaseTimeToLiveResponse,
    etcdserverpb::LeaseLeasesResponse, etcdserverpb::LeaseKeepAliveResponse, etcdserverpb::HashKVResponse,
    etcdserverpb::WatchResponse, etcdserverpb::AuthenticateResponse, etcdserverpb::AuthEnableResponse,
    etcdserverpb::AuthDisableResponse, etcdserverpb::AuthStatusResponse, etcdserverpb::AuthUserAddResponse,
    etcdserverpb::AuthUserGetResponse, etcdserverpb::AuthUserListResponse,
    etcdserverpb::AuthUserDeleteResponse, etcdserverpb::AuthUserChangePasswordResponse,
    etcdserverpb::AuthUserGrantRoleResponse, etcdserverpb::AuthUserRevokeRoleResponse,
    etcdserverpb::AuthRoleAddResponse, etcdserverpb::AuthRoleGetResponse, etcdserverpb::AuthRoleListResponse,
    etcdserverpb::AuthRoleDeleteResponse, etcdserverpb::AuthRoleGrantPermissionResponse,
    etcdserverpb::AuthRoleRevokePermissionResponse>;

struct Outcome {
  grpc::Status status;
  Response response;
};
std::string ToString(const Outcome& outcome);
google::protobuf::Message* MessageIn(Response* response);  // null for none
etcdserverpb::ResponseHeader* HeaderIn(Response* response);

// The events of one watch.
struct Watched {
  std::vector<mvccpb::Event> events;
  std::optional<etcdserverpb::WatchResponse> canceled;
  int cancels = 0;
  bool was_split = false;  // one revision came in two responses, and neither was a fragment
  bool in_fragment = false;
};

class WatchStream {
 public:
  // `token`: of the user who watches; "" for nobody.
  WatchStream(etcdserverpb::Watch::Stub& stub, const std::string& token);
  ~WatchStream();

  void Send(const etcdserverpb::WatchRequest& request);
  // The next answer to a creation or to a progress request; none after the timeout.
  std::optional<etcdserverpb::WatchResponse> NextAnswer(std::chrono::milliseconds timeout);
  // Waits until `done` returns true for the events of the watch; false after the timeout.
  bool Await(int64_t id, std::chrono::milliseconds timeout, const std::function<bool(const Watched&)>& done);
  Watched Take(int64_t id);  // a copy
  void Forget(int64_t id);

 private:
  void Read();

  grpc::ClientContext context_;
  std::unique_ptr<grpc::ClientReaderWriter<etcdserverpb::WatchRequest, etcdserverpb::WatchResponse>> stream_;
  std::mutex mutex_;
  std::condition_variable changed_;
  std::deque<etcdserverpb::WatchResponse> answers_;  // guarded by mutex_
  std::map<int64_t, Watched> watched_;               // guarded by mutex_
  std::thread reader_;
};

class Side {
 public:
  explicit Side(const std::string& endpoint);

  // Everything but watches.
  Outcome Call(const Step& step);
  // Switches authentication off, removes all users and roles, and logs out. Later answers count the revision of
  // users and roles from here.
  grpc::Status RemoveUsers();
  // In whose name calls are made; "" for nobody.
  const std::string& token() const { return token_; }
  // The answer to the creation of a watch on a stream of its own, which ends then.
  std::optional<etcdserverpb::WatchResponse> WatchBriefly(const etcdserverpb::WatchRequest& request,
                                                          std::chrono::milliseconds timeout);
  void OpenWatches();
  void CloseWatches() { watches_.reset(); }
  WatchStream& watches() { return *watches_; }
  // Whether the server is older than 3.6, so that the known differences apply.
  bool is_old() const { return is_old_; }
  // Whether the server is 3.7 or newer, the release whose permissions kvd has.
  bool has_users() const { return has_users_; }
  // Whether it was the leader when this object was created.
  bool is_leader() const { return is_leader_; }

 private:
  template <typename Result, typename Method>
  Outcome Unary(Method method);

  std::shared_ptr<grpc::Channel> channel_;
  std::unique_ptr<etcdserverpb::KV::Stub> kv_;
  std::unique_ptr<etcdserverpb::Lease::Stub> lease_;
  std::unique_ptr<etcdserverpb::Watch::Stub> watch_;
  std::unique_ptr<etcdserverpb::Maintenance::Stub> maintenance_;
  std::unique_ptr<etcdserverpb::Auth::Stub> auth_;
  std::unique_ptr<WatchStream> watches_;
  std::string token_;
  uint64_t auth_base_ = 0;  // the revision of users and roles when the program began
  bool is_old_ = false;
  bool has_users_ = false;
  bool is_leader_ = false;
};

}  // namespace kvd::diff
