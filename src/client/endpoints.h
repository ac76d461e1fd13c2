// The members that a remote client can call, each with its connector.
//
// Thread-safety: thread-safe.
#pragma once

#include <map>
#include <memory>
#include <string>
#include <vector>

#include "base/mutex.h"
#include "client/channel/connector.h"

namespace kvd::embed {

class Endpoints {
 public:
  Endpoints(std::vector<std::string> listed, channel::Options options)
      : listed_(std::move(listed)), options_(std::move(options)) {}

  // Those among which the client chooses. The functions below take any endpoint.
  const std::vector<std::string>& listed() const { return listed_; }

  // As in channel::Connector. Check has the errors of Create.
  absl::Status Check(const std::string& endpoint) { return Find(endpoint).status(); }
  std::shared_ptr<grpc::Channel> Connect(const std::string& endpoint, absl::Time deadline,
                                         const std::stop_token& stop = {}) {
    const Link& link = Find(endpoint);
    return link.ok() ? (*link)->Connect(deadline, stop) : nullptr;
  }
  channel::Fault WhyNot(const std::string& endpoint) {
    const Link& link = Find(endpoint);
    return link.ok() ? (*link)->WhyNot() : channel::Fault{.text = std::string(link.status().message())};
  }

 private:
  using Link = absl::StatusOr<std::unique_ptr<channel::Connector>>;

  const Link& Find(const std::string& endpoint) {
    const base::MutexLock lock(mutex_);
    const auto [link, is_new] = links_.try_emplace(endpoint);
    if (is_new) link->second = channel::Connector::Create(endpoint, options_);
    return link->second;
  }

  const std::vector<std::string> listed_;
  const channel::Options options_;
  base::Mutex mutex_;
  std::map<std::string, Link> links_ ABSL_GUARDED_BY(mutex_);
};

struct RemoteOptions {
  std::shared_ptr<Endpoints> endpoints;
  absl::Duration turn = absl::Seconds(1);  // to connect, before the next member is tried
  // Calls other than Method::Kind::kStale, and streams, ask a member without a leader to refuse them at once.
  bool requires_leader = true;
  bool diagnoses = true;  // false: the error for unreachable members is kUnreachable, without the causes
};

inline constexpr char kUnreachable[] = "no member can be reached";

}  // namespace kvd::embed
