// A cluster for tests of one part of a node: records what the part proposes, and gives prepared answers.
#pragma once

#include <functional>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "server/node/peers/cluster_access.h"

namespace kvd::server {

class FakeClusterAccess final : public ClusterAccess {
 public:
  struct Proposal {
    RequestField field;
    std::string request;
    std::optional<raft::Term> only_in;
  };

  RaftDriver::State raft() const override { return state; }
  bool stopped() const override { return false; }
  void Propose(RequestField field, std::string_view request, std::optional<raft::Term> only_in,
               ApplyCallback done) override {
    proposals.push_back({field, std::string(request), only_in});
    apply(std::move(done));
  }
  void LinearizableRead(AppliedWaiters::Callback done) override { read(std::move(done)); }
  void Ask(std::vector<std::string>, PeerRequest request, PeerNetwork::Done done) override {
    AskLeader(std::move(request), std::move(done));
  }
  void AskLeader(PeerRequest request, PeerNetwork::Done done) override {
    questions.push_back(std::move(request));
    if (holds_answers) return unanswered.push_back(std::move(done));
    done(answer);
  }

  RaftDriver::State state;
  std::function<void(ApplyCallback)> apply = [](auto done) { done(ApplyOutcome()); };
  std::function<void(AppliedWaiters::Callback)> read = [](auto done) { done(Error::kOk); };
  absl::StatusOr<PeerAnswer> answer = absl::NotFoundError("no leader");
  std::vector<Proposal> proposals;
  std::vector<PeerRequest> questions;
  bool holds_answers = false;
  std::vector<PeerNetwork::Done> unanswered;  // while holds_answers
};

}  // namespace kvd::server
