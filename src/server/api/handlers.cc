#include "server/api/handlers.h"

#include "base/check.h"

namespace kvd::server {
namespace {

Gate::Learner LearnerRuleOf(ApiMethod::Access access) {
  return access.on_learner ? Gate::Learner::kServe : Gate::Learner::kRefuse;
}

}  // namespace

void Handlers::AddBidi(std::string_view name, net::BidiHandler handler) {
  methods_.AddBidi(name, [&gate = gate_, access = AccessOf(name), begin = std::move(handler)](Stream call) {
    return Admit(gate, access, *call, nullptr) ? begin(std::move(call)) : nullptr;
  });
}

ApiMethod::Access Handlers::AccessOf(std::string_view name) {
  const ApiMethod* row = FindApiMethod(name);
  KVD_CHECK(row != nullptr, "a method has no row in server/requests/methods.cc");
  return row->access;
}

bool Handlers::Admit(const Gate& gate, ApiMethod::Access access, const net::UnaryCall& call, Caller* caller) {
  if (!access.admitted) return true;
  const Error error = gate.Admit(call.context(), LearnerRuleOf(access), caller);
  if (error != Error::kOk) Fail(call, error);
  return error == Error::kOk;
}

bool Handlers::Admit(const Gate& gate, ApiMethod::Access access, net::StreamCall& call, Caller* caller) {
  if (!access.admitted) return true;
  const Error error = gate.Admit(call, LearnerRuleOf(access), caller, ClientVersions::Kind::kStream);
  if (error != Error::kOk) Finish(call, error);
  return error == Error::kOk;
}

}  // namespace kvd::server
