// Renews leases: once, or until they are given up.
//
// Threads: see each class.
#pragma once

#include <atomic>
#include <chrono>
#include <cstdint>
#include <functional>
#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <vector>

#include "client/activity.h"
#include "client/connection.h"
#include "kvd/lease.h"

namespace kvd::embed {

inline constexpr Method kGrant{"/etcdserverpb.Lease/LeaseGrant", Method::Kind::kWrite};

std::string EncodeGrant(std::chrono::seconds ttl, int64_t id);
// Ends a lease, at another member if need be. One that has ended already is no error.
void Revoke(Connection& connection, int64_t id, const Limit& limit, std::function<void(const Status&)> done);

// A lease as the cluster has confirmed it.
struct Term {
  int64_t id = 0;
  std::chrono::seconds ttl{0};
  Time asked;                 // when the request was sent: the lease lasts at least `ttl` from then on
  std::string response = {};  // of a renewal
};

// Tries until a member has renewed the lease. For the client's loop; `done` may destroy this object.
class Renewal {
 public:
  // Errors: kNotFound, and those that no repetition would change.
  using Done = std::function<void(const Result<Term>& term)>;

  // After `patience` the next member is tried.
  Renewal(Connection& connection, int64_t id, std::chrono::milliseconds patience, Done done);
  // The error of the last attempt.
  const Status& trouble() const { return trouble_; }

 private:
  void Send();
  void OnMessage(const std::string& message);
  void OnEnd(const Status& why);

  Connection& connection_;
  const int64_t id_;
  const std::chrono::milliseconds patience_;
  const Done done_;
  Time asked_;
  Status trouble_;
  Steps steps_{connection_};
  std::unique_ptr<LoginStream> stream_;
};

// Renews a lease after each third of its TTL. Thread-safe.
class LeaseKeeper final : public Activity {
 public:
  // For the loop. `on_end` runs there.
  static std::shared_ptr<LeaseKeeper> Start(std::shared_ptr<Connection> shared, const Term& term,
                                            std::function<void(const Status& why)> on_end = nullptr);
  LeaseKeeper(std::shared_ptr<Connection> shared, const Term& term,
              std::function<void(const Status&)> on_end);

  // For the loop. From now on the keeper ends when the lease may have expired. Until then it goes on trying,
  // because a new leader gives all leases more time.
  void EndInDoubt();

  int64_t id() const { return id_; }
  std::chrono::seconds ttl() const { return ttl_; }
  bool is_alive() const;
  // The earliest time at which the lease can expire. A past time once the keeper has ended.
  Time alive_until() const;
  Future<Status> Ended();
  // Stops the renewals. Only the first reason counts.
  void Lose(const Status& why);
  // The same, and the destructor of its owner has nothing to do.
  void Detach();
  Future<Status> Revoke(const CallOptions& options);
  // For the destructor of its owner. Repeats a Revoke that has failed.
  void RevokeAndWait();

 private:
  void Begin() override;
  void OnEnd(const Status& why) override;
  void Renew();
  void OnRenewed(const Result<Term>& term);
  void AwaitDoubt();
  void SetEnd(const Status& why);

  const int64_t id_;
  const std::chrono::seconds ttl_;
  const Time granted_;
  std::atomic<bool> is_gone_{false};  // a member has said so; the ID may belong to a new lease now
  // Shared with the response, which must not keep the connection alive.
  const std::shared_ptr<std::atomic<bool>> owes_revocation_ = std::make_shared<std::atomic<bool>>(false);

  mutable std::mutex mutex_;
  Time alive_until_;
  std::optional<Status> end_;
  bool is_given_up_ = false;  // by the program
  std::vector<Promise<Status>> listeners_;

  // For the loop.
  std::function<void(const Status&)> on_end_;
  bool ends_in_doubt_ = false;
  Steps next_renewal_{*connection_};
  Steps doubt_{*connection_};
  std::unique_ptr<Renewal> renewal_;
};

// A Renewal as a call. Thread-safe.
Future<Result<Term>> RenewOnce(const std::shared_ptr<Connection>& connection, int64_t id,
                               const CallOptions& options);

}  // namespace kvd::embed
