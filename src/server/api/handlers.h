// Registers the handlers of the services. A handler gets a request that is decoded, of a call that is admitted by the
// rule in its method's row (server/requests/methods.h). Otherwise the call has ended with the error.
//
//   handlers.AddUnary("/etcdserverpb.Lease/LeaseGrant", As<etcdserverpb::LeaseGrantRequest>,
//                     [](const net::UnaryCall& call, const auto& request, const Caller& caller) { ... });
//
// A unary handler may leave out the caller. Reads do so, because they look it up when they read.
//
// Threads: as net::MethodTable. Ownership: borrows the gate and the table; the gate must outlive the table.
#pragma once

#include <memory>
#include <optional>
#include <string_view>
#include <type_traits>
#include <utility>

#include "net/method_table.h"
#include "server/api/call_helpers.h"
#include "server/requests/kv_requests.h"
#include "server/requests/methods.h"

namespace kvd::server {

// Decoders return nothing for bytes that are no such request.
template <typename Message>
std::optional<Message> As(std::string_view bytes) {
  std::optional<Message> message(std::in_place);
  if (!Parse(bytes, &*message)) message.reset();
  return message;
}
// For a request without fields, and for one that its handler reads field by field.
inline std::optional<std::string_view> AsBytes(std::string_view bytes) {
  return bytes;
}

class Handlers {
 public:
  using Stream = std::shared_ptr<net::StreamCall>;

  Handlers(const Gate& gate, net::MethodTable& methods) : gate_(gate), methods_(methods) {}

  // All three require that the method has a row. As in etcd, a unary request is decoded before its call is admitted,
  // and that of a stream afterwards.
  template <typename Decode, typename Handler>
  void AddUnary(std::string_view name, Decode decode, Handler handler) {
    methods_.AddUnary(name, [&gate = gate_, access = AccessOf(name), decode, handler](net::UnaryCall call) {
      auto request = decode(call.request());
      if (!request) return FailMalformed(call);
      using Request = typename decltype(request)::value_type;
      ApiMethod::Access rule = access;
      if constexpr (std::is_same_v<Request, RangeCall>) rule.on_learner = request->serializable;
      if constexpr (std::is_invocable_v<const Handler&, net::UnaryCall, Request>) {
        if (Admit(gate, rule, call, nullptr)) handler(std::move(call), *std::move(request));
      } else {
        Caller caller;
        if (Admit(gate, rule, call, &caller)) handler(std::move(call), *std::move(request), caller);
      }
    });
  }

  // The handler gets the call, the request and the caller. It returns what net::ServerStreamHandler returns.
  template <typename Decode, typename Handler>
  void AddServerStream(std::string_view name, Decode decode, Handler handler) {
    methods_.AddServerStream(
        name,
        [&gate = gate_, access = AccessOf(name), decode, handler](
            std::string_view bytes, const Stream& call) -> std::shared_ptr<net::StreamHandler> {
          Caller caller;
          if (!Admit(gate, access, *call, &caller)) return nullptr;
          if (const auto request = decode(bytes)) return handler(call, *request, caller);
          FinishMalformed(*call);
          return nullptr;
        });
  }

  void AddBidi(std::string_view name, net::BidiHandler handler);

 private:
  static ApiMethod::Access AccessOf(std::string_view name);
  // If the call is refused, these end it and return false.
  static bool Admit(const Gate& gate, ApiMethod::Access access, const net::UnaryCall& call, Caller* caller);
  static bool Admit(const Gate& gate, ApiMethod::Access access, net::StreamCall& call, Caller* caller);

  const Gate& gate_;
  net::MethodTable& methods_;
};

}  // namespace kvd::server
