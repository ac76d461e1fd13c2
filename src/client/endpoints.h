// The members that a remote client can call, each with its connectors.
//
// Thread-safety: thread-safe.
#pragma once

#include <map>
#include <memory>
#include <string>
#include <utility>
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
  // For an endpoint at which Connect has failed: reaches a member that is out of service. Such a member serves the calls
  // that inspect or repair it, and refuses the others with the cause. Null at once if the endpoint has only been silent.
  std::shared_ptr<grpc::Channel> ConnectMarked(const std::string& endpoint, absl::Time deadline,
                                               const std::stop_token& stop = {}) {
    if (const Link& usual = Find(endpoint); !usual.ok() || !(*usual)->WasRefused()) return nullptr;
    const Link& link = Find(endpoint, /*marked=*/true);
    return link.ok() ? (*link)->Connect(deadline, stop) : nullptr;
  }
  void Replace(const grpc::Channel& failed) {
    const base::MutexLock lock(mutex_);
    for (const auto& [key, link] : links_) {
      if (link.ok()) (*link)->Replace(failed);
    }
  }
  channel::Fault WhyNot(const std::string& endpoint) {
    const Link& link = Find(endpoint);
    return link.ok() ? (*link)->WhyNot() : channel::Fault{.text = std::string(link.status().message())};
  }

 private:
  using Link = absl::StatusOr<std::unique_ptr<channel::Connector>>;

  const Link& Find(const std::string& endpoint, bool marked = false) {
    const base::MutexLock lock(mutex_);
    const auto [link, is_new] = links_.try_emplace({endpoint, marked});
    if (is_new) {
      channel::Options options = options_;
      options.marked = marked;
      link->second = channel::Connector::Create(endpoint, options);
    }
    return link->second;
  }

  const std::vector<std::string> listed_;
  const channel::Options options_;
  base::Mutex mutex_;
  std::map<std::pair<std::string, bool>, Link> links_ ABSL_GUARDED_BY(mutex_);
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
