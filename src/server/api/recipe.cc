#include "server/api/recipe.h"

#include <utility>

namespace kvd::server {
namespace {

using etcdserverpb::RangeRequest;
using etcdserverpb::RangeResponse;
using etcdserverpb::WatchCreateRequest;
using etcdserverpb::WatchResponse;

constexpr int64_t kLeaseTtlSeconds = 60;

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

void Recipe::FindLease(int64_t lease, absl::AnyInvocable<void(Error, int64_t)> done) {
  if (lease != 0) return done(Error::kOk, lease);
  granted_lease_ = true;
  const int64_t id = gate_.leases().NewId();
  gate_.leases().Grant(
      client_.caller(), id, kLeaseTtlSeconds,
      [self = shared_from_this(), id, done = std::move(done)](ApplyOutcome&& outcome) mutable {
        self->executor_.Post(
            [self, id, done = std::move(done), error = outcome.error]() mutable { done(error, id); });
      });
}

void Recipe::Watch(const WatchCreateRequest& request, LocalClient::WatchCallback on_response) {
  StopWatch();
  if (!abandoned_) watch_ = client_.Watch(request, std::move(on_response));
}

void Recipe::StopWatch() {
  watch_.reset();
}

void Recipe::Abandon() {
  abandoned_ = true;
  StopWatch();
}

bool Recipe::KeepsKeyAfter(std::string_view failure) const {
  return failure == ErrorText(Error::kStopped) && !granted_lease_;
}

// Waits for the youngest of those keys, and then looks again.
void Recipe::AwaitDeletes(const std::string& prefix, int64_t revision, AwaitCallback done) {
  RangeRequest last;
  SetPrefix(&last, prefix);
  last.set_sort_target(RangeRequest::CREATE);
  last.set_sort_order(RangeRequest::DESCEND);
  last.set_max_create_revision(revision);
  last.set_limit(1);
  client_.Range(last, [this, self = shared_from_this(), prefix, revision, done = std::move(done)](
                          Error error, const RangeResponse& response) mutable {
    if (error != Error::kOk || response.kvs().empty()) return done(ErrorText(error));
    WatchCreateRequest watch;
    watch.set_key(response.kvs(0).key());
    watch.set_start_revision(response.header().revision() + 1);
    watch.add_filters(WatchCreateRequest::NOPUT);
    auto waiting = std::make_shared<AwaitCallback>(std::move(done));
    Watch(watch, [this, self, prefix, revision, waiting](Error failed, const WatchResponse& deleted) {
      if (failed == Error::kOk && deleted.events().empty() && !deleted.canceled()) return;
      StopWatch();
      const std::string_view failure = failed != Error::kOk ? ErrorText(failed) : EndOf(deleted);
      if (!failure.empty()) return (*waiting)(failure);
      AwaitDeletes(prefix, revision, std::move(*waiting));
    });
  });
}

}  // namespace kvd::server
