#include "server/api/recipe.h"

#include <utility>

namespace kvd::server {
namespace {

using etcdserverpb::RangeRequest;
using etcdserverpb::WatchCreateRequest;
using etcdserverpb::WatchResponse;

}  // namespace

RangeRequest FirstCreated(const std::string& prefix) {
  RangeRequest request;
  SetPrefix(&request, prefix);
  request.set_sort_target(RangeRequest::CREATE);
  request.set_sort_order(RangeRequest::ASCEND);
  request.set_limit(1);
  return request;
}

void AddCreatedAt(etcdserverpb::TxnRequest* txn, const std::string& key, int64_t revision) {
  etcdserverpb::Compare* compare = txn->add_compare();
  compare->set_target(etcdserverpb::Compare::CREATE);
  compare->set_result(etcdserverpb::Compare::EQUAL);
  compare->set_key(key);
  compare->set_create_revision(revision);
}

void FailRecipe(const net::UnaryCall& call, Error error) {
  FailRecipe(call, ErrorText(error));
}

void FailRecipe(const net::UnaryCall& call, std::string_view text) {
  call.Fail(net::StatusCode::kUnknown, std::string(text));
}

std::string_view EndOf(const WatchResponse& response) {
  if (!response.canceled() || response.compact_revision() != 0) return {};
  if (response.cancel_reason().empty()) return ErrorText(Error::kWatchCanceled);
  return WithoutRpcCode(response.cancel_reason());
}

void Recipe::Watch(const WatchCreateRequest& request, LocalClient::WatchCallback on_response) {
  StopWatch();
  watch_ = client_.Watch(request, std::move(on_response));
}

void Recipe::StopWatch() {
  watch_.reset();
}

}  // namespace kvd::server
