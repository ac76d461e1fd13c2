#include "client/dialer.h"

#include <grpcpp/channel.h>

#include <chrono>
#include <utility>

#include "absl/time/clock.h"
#include "base/file_system.h"
#include "base/strings.h"
#include "client/channel/connector.h"

namespace kvd::embed {
namespace {

constexpr absl::Duration kLongestDial = absl::Seconds(1);  // before the next member is tried
constexpr std::chrono::milliseconds kRoundPause{50};       // when none can be reached
constexpr std::chrono::seconds kDiagnosisPause{10};        // a diagnosis makes connections of its own

// Puts the contents of the file at `path`, if there is one, into `pem`.
Status ReadPem(const char* option, const std::string& path, std::string* pem, std::string* label) {
  if (path.empty()) return {};
  *label = base::StrCat(option, " ", path);
  if (!pem->empty()) return {Code::kInvalidArgument, base::StrCat(*label, " is set beside a PEM text")};
  absl::StatusOr<std::string> text = base::ReadFile(base::PosixFileSystem(), path);
  if (!text.ok()) return {Code::kInvalidArgument, base::StrCat(option, ": ", text.status().message())};
  if (text->empty()) return {Code::kInvalidArgument, base::StrCat(*label, " is empty")};
  *pem = *std::move(text);
  return {};
}

}  // namespace

Result<std::vector<Endpoint>> EndpointsOf(const Client::Options& options) {
  channel::Options settings;
  settings.proxy = channel::ProxyFromEnvironment();
  channel::Credentials& pem = settings.credentials;
  pem.ca = options.authority;
  pem.certificate = options.certificate;
  pem.key = options.key;
  for (const Status& read :
       {ReadPem("ca_file", options.ca_file, &pem.ca, &pem.ca_label),
        ReadPem("certificate_file", options.certificate_file, &pem.certificate, &pem.certificate_label),
        ReadPem("key_file", options.key_file, &pem.key, &pem.key_label)}) {
    if (!read.ok()) return read;
  }
  pem.tls = !pem.ca.empty() || !options.certificate_file.empty() || !options.key_file.empty();

  std::vector<Endpoint> endpoints;
  for (std::string& text : channel::SplitEndpoints(options.endpoints)) {
    absl::StatusOr<std::unique_ptr<channel::Connector>> connector =
        channel::Connector::Create(text, settings);
    if (!connector.ok()) return Status(Code::kInvalidArgument, std::string(connector.status().message()));
    endpoints.push_back({std::move(text), *std::move(connector)});
  }
  if (endpoints.empty()) return Status(Code::kInvalidArgument, "there is no endpoint");
  return endpoints;
}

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
  channel_ = nullptr;
}

void Dialer::Dial() {
  is_dialing_ = !waiting_.empty();
  if (!is_dialing_) return;
  dialing_->Run([this, dialed = route_] {
    channel::Connector& connector = *endpoints_[dialed % size()].connector;
    loop_.Post([this, dialed, connected = connector.Connect(absl::Now() + kLongestDial, stop_.get_token())] {
      OnDialed(dialed, connected);
    });
  });
}

void Dialer::OnDialed(uint64_t dialed, std::shared_ptr<grpc::Channel> connected) {
  if (dialed != route_) return Dial();
  if (connected == nullptr) {
    Avoid(dialed);
    if (++failures_ % size() != 0) return Dial();
    Diagnose();
    loop_.PostAfter(kRoundPause, [this] { Dial(); });
    return;
  }
  channel_ = std::move(connected);
  is_dialing_ = false;
  failures_ = 0;
  faults_.assign(size(), "");
  next_diagnosis_ = Time::min();
  const std::shared_ptr<grpc::Channel> ready = channel_;
  for (const auto& [ticket, waiter] : std::exchange(waiting_, {})) waiter(ready, dialed);
}

void Dialer::Diagnose() {
  if (Now() < next_diagnosis_) return;
  next_diagnosis_ = Now() + kDiagnosisPause;
  diagnosing_->Run([this] {
    for (size_t i = 0; i < size() && !stop_.stop_requested(); ++i)
      loop_.Post([this, i, fault = endpoints_[i].connector->WhyNot().text] { faults_[i] = fault; });
  });
}

Status Dialer::Reachability() const {
  if (channel_ != nullptr) return {};
  std::string text = "no member can be reached";
  for (size_t i = 0; i < size(); ++i) {
    base::StrAppend(&text, i == 0 ? ": " : "; ", endpoints_[i].text);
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
  for (Endpoint& endpoint : endpoints_) endpoint.connector = nullptr;
}

}  // namespace kvd::embed
