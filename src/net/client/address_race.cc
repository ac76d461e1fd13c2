#include "net/client/address_race.h"

#include <netinet/in.h>

#include <algorithm>
#include <boost/asio/post.hpp>
#include <sstream>
#include <string>
#include <utility>

#include "base/cause.h"
#include "base/strings.h"
#include "net/client/dial.h"

namespace kvd::net {
namespace asio = boost::asio;
using asio::ip::tcp;
using boost::system::error_code;

namespace {

constexpr base::Nanos kHeadStart = std::chrono::milliseconds(300);
constexpr size_t kMaxAddresses = 32;

AddressRace::Target InOrderOfAttempts(AddressRace::Target target) {
  const bool v4_first = target.source.value_or(target.addresses.front()).is_v4();
  std::vector<IpAddress> first, second;
  for (const IpAddress& address : target.addresses)
    (address.is_v4() == v4_first ? first : second).push_back(address);
  if (first.empty()) target.source.reset();
  if (target.source) second.clear();
  target.addresses.clear();
  for (size_t i = 0; i < std::max(first.size(), second.size()); ++i) {
    if (i < first.size()) target.addresses.push_back(first[i]);
    if (i < second.size()) target.addresses.push_back(second[i]);
  }
  target.addresses.resize(std::min(target.addresses.size(), kMaxAddresses));
  return target;
}

error_code BindSource(tcp::socket& socket, const tcp::endpoint& source) {
  // Leaves the choice of the port to connect(), which can use one port for several servers.
  using NoPort = asio::detail::socket_option::boolean<IPPROTO_IP, IP_BIND_ADDRESS_NO_PORT>;
  error_code error, ignored;
  socket.open(source.protocol(), error);
  socket.set_option(NoPort(true), ignored);
  if (!error) socket.bind(source, error);
  return error;
}

std::string DialText(const tcp::endpoint& endpoint) {
  std::ostringstream text;
  text << "dial " << endpoint;
  return text.str();
}

}  // namespace

AddressRace::AddressRace(asio::io_context& io, Target target, Done done)
    : io_(io), target_(InOrderOfAttempts(std::move(target))), timer_(io), done_(std::move(done)) {}

std::shared_ptr<AddressRace> AddressRace::Start(asio::io_context& io, Target target, Done done) {
  auto race = std::make_shared<AddressRace>(io, std::move(target), std::move(done));
  race->StartNext();
  return race;
}

void AddressRace::StartNext() {
  const tcp::endpoint endpoint(target_.addresses[attempts_.size()], target_.port);
  Attempt& attempt = attempts_.emplace_back(Attempt{endpoint, tcp::socket(io_)});
  const auto self = shared_from_this();
  if (const error_code unbound =
          target_.source ? BindSource(attempt.socket, {*target_.source, 0}) : error_code()) {
    asio::post(io_, [self, &attempt, unbound] { self->OnConnect(attempt, unbound, /*at_source=*/true); });
  } else {
    attempt.socket.async_connect(endpoint,
                                 [self, &attempt](error_code ec) { self->OnConnect(attempt, ec, false); });
  }
  timer_.expires_after(attempts_.size() < target_.addresses.size() ? kHeadStart : target_.timeout);
  timer_.async_wait([self, begun = attempts_.size()](error_code ec) {
    if (!ec && self->done_ && self->attempts_.size() == begun) self->OnTimer();
  });
}

void AddressRace::OnConnect(Attempt& attempt, const error_code& error, bool at_source) {
  if (!done_) return;
  if (!error) return Finish(std::move(attempt.socket));
  error_code ignored;
  attempt.socket.close(ignored);
  // A refusal comes from the host. Other errors often only mean that this machine lacks the address family.
  if (failure_.ok() || error == asio::error::connection_refused) {
    const std::string from = at_source && target_.source ? " from " + target_.source->to_string() : "";
    failure_ = SocketError(DialText(attempt.endpoint) + from, error);
  }
  if (++failed_ == target_.addresses.size()) return Finish(failure_);
  if (attempts_.size() < target_.addresses.size()) StartNext();
}

void AddressRace::OnTimer() {
  if (attempts_.size() < target_.addresses.size()) return StartNext();
  const auto silent = std::find_if(attempts_.begin(), attempts_.end(),
                                   [](const Attempt& one) { return one.socket.is_open(); });
  // If no socket is open, the last failure is about to be reported.
  if (silent == attempts_.end()) return;
  Finish(base::kUnreachable.Mark(
      absl::DeadlineExceededError(base::StrCat(DialText(silent->endpoint), ": timed out"))));
}

void AddressRace::Finish(absl::StatusOr<tcp::socket> result) {
  Done done = std::exchange(done_, nullptr);
  Cancel();
  done(std::move(result));
}

void AddressRace::Cancel() {
  timer_.cancel();
  error_code ignored;
  for (Attempt& attempt : attempts_) attempt.socket.close(ignored);
  done_ = nullptr;
}

}  // namespace kvd::net
