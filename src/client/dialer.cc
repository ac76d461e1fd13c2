#include "client/dialer.h"

#include <grpcpp/channel.h>

#include <chrono>
#include <utility>

#include "absl/time/clock.h"
#include "base/log.h"
#include "base/steady_time.h"
#include "base/strings.h"
#include "client/channel/connector.h"

namespace kvd::embed {
namespace {

constexpr std::chrono::seconds kDiagnosisPause{10};  // a diagnosis makes connections of its own

}  // namespace

uint64_t Dialer::WhenConnected(Connected connected) {
  if (channel_ != nullptr && channel_->GetState(/*try_to_connect=*/false) == GRPC_CHANNEL_READY) {
    connected(channel_, route_);
    return 0;
  }
  channel_ = nullptr;
  waiting_.emplace(++tickets_, std::move(connected));
  if (!is_dialing_) Dial();
  return tickets_;
}

void Dialer::Avoid(uint64_t failed) {
  if (failed != route_) return;
  ++route_;
  if (channel_ == nullptr) return;
  // Not on the loop: a connector holds its lock while it reads certificates.
  dialing_->Run([this, left = std::exchange(channel_, nullptr)] { options_.endpoints->Replace(*left); });
}

void Dialer::Dial() {
  is_dialing_ = !waiting_.empty();
  if (!is_dialing_) return;
  dialing_->Run(
      [this, dialed = route_, ends_round = (failures_ + 1) % size() == 0] { Connect(dialed, ends_round); });
}

// On the thread that connects.
void Dialer::Connect(uint64_t dialed, bool ends_round) {
  Endpoints& members = *options_.endpoints;
  uint64_t reached = dialed;
  std::shared_ptr<grpc::Channel> connected =
      members.Connect(endpoints_[reached % size()], base::SteadyNow() + options_.turn, stop_.get_token());
  while (connected == nullptr && ends_round && reached < dialed + size()) {
    connected = members.ConnectMarked(endpoints_[++reached % size()], base::SteadyNow() + options_.turn,
                                      stop_.get_token());
  }
  loop_.Post([this, dialed, reached, connected] { OnDialed(dialed, reached, connected); });
}

void Dialer::OnDialed(uint64_t dialed, uint64_t reached, std::shared_ptr<grpc::Channel> connected) {
  if (dialed != route_) return Dial();
  if (connected == nullptr) {
    Avoid(dialed);
    if (++failures_ % size() != 0) return Dial();
    Diagnose();
    loop_.PostAfter(kRoundPause, [this] { Dial(); });
    return;
  }
  route_ = reached;
  channel_ = std::move(connected);
  is_dialing_ = false;
  failures_ = 0;
  faults_.assign(size(), "");
  next_diagnosis_ = Time::min();
  diagnoses_ = 0;
  const std::shared_ptr<grpc::Channel> ready = channel_;
  for (const auto& [ticket, waiter] : std::exchange(waiting_, {})) waiter(ready, reached);
}

void Dialer::Diagnose() {
  if (!options_.diagnoses || Now() < next_diagnosis_) return;
  // What waits so long has no limit, or is a watch, and no error would show the cause.
  if (++diagnoses_ == 2) KVD_LOG(kWarn, "a client keeps waiting", {"cause", Reachability().message()});
  next_diagnosis_ = Now() + kDiagnosisPause;
  diagnosing_->Run([this] {
    for (size_t i = 0; i < size() && !stop_.stop_requested(); ++i)
      loop_.Post([this, i, fault = options_.endpoints->WhyNot(endpoints_[i]).text] { faults_[i] = fault; });
  });
}

Status Dialer::Reachability() const {
  if (channel_ != nullptr) return {};
  std::string text = kUnreachable;
  for (size_t i = 0; options_.diagnoses && i < size(); ++i) {
    base::StrAppend(&text, i == 0 ? ": " : "; ", endpoints_[i]);
    if (!faults_[i].empty()) base::StrAppend(&text, ": ", faults_[i]);
  }
  return {Code::kUnavailable, std::move(text)};
}

void Dialer::Stop() {
  stop_.request_stop();
  dialing_->Close();
  diagnosing_->Close();
  waiting_.clear();
  channel_ = nullptr;
  // A stopping member pings each open connection and waits for the response. A closed client sends none.
  options_.endpoints = nullptr;
}

}  // namespace kvd::embed
