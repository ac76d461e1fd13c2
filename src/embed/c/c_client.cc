// The C functions for keys, transactions, watches, mirrors, leases, locks and elections.
#include <chrono>
#include <functional>
#include <memory>
#include <optional>
#include <utility>

#include "client/call_executor.h"
#include "client/mirror_keys.h"
#include "embed/c/c_arguments.h"
#include "embed/c/c_call.h"
#include "embed/c/c_handles.h"

using kvd::CallOptions;
using kvd::embed::BeginCall;
using kvd::embed::CArguments;
using kvd::embed::CEnding;
using kvd::embed::EndedCall;
using kvd::embed::FromC;
using std::chrono::seconds;

struct kvd_cursor {
  kvd::Status refused;  // the arguments of kvd_scan
  kvd::Cursor cursor;
};
struct kvd_attempt {
  kvd::Attempt& object;
};

namespace {

kvd::AsyncClient Async(const kvd_client* client) {
  return client->client->async();
}

kvd::ClaimOptions ClaimFromC(const kvd_claim_options* options) {
  kvd::ClaimOptions claim;
  if (options == nullptr) return claim;
  if (options->ttl_s != 0) claim.ttl = seconds(options->ttl_s);
  claim.wait = options->no_wait == 0;
  claim.keep_renewing = options->keep_renewing != 0;
  return claim;
}

// Runs Client::Transact on the thread that first needs the result. Until then another thread can get hold of the
// call, to cancel it.
class DeferredTransact final : public kvd::embed::CSource {
 public:
  explicit DeferredTransact(std::function<kvd::Result<int64_t>()> run) : run_(std::move(run)) {}
  bool Fetch(std::chrono::milliseconds, CEnding& ending) override {
    ending.Finish(run_());
    return true;
  }
  // Fetch never leaves the work undone, so only a call that is freed gets here.
  void Forward(const std::shared_ptr<CEnding>&) override {}

 private:
  std::function<kvd::Result<int64_t>()> run_;
};

kvd::Status StatusOfBody(int code) {
  if (code == KVD_OK) return {};
  const bool is_known = code > KVD_OK && code <= KVD_UNAUTHENTICATED;
  return {is_known ? static_cast<kvd::Code>(code) : kvd::Code::kUnknown,
          "the function of the transaction has failed"};
}

}  // namespace

kvd_call* kvd_read(kvd_client* client, kvd_range keys, const kvd_read_options* options, int64_t timeout_ms) {
  CArguments arguments;
  const kvd::KeyRange range = arguments.Range(keys);
  const kvd::ReadOptions read = arguments.Reading(options);
  return arguments.Begin(timeout_ms,
                         [&](const CallOptions& call) { return Async(client).Read(range, read, call); });
}

kvd_call* kvd_read_key(kvd_client* client, kvd_bytes key, const kvd_read_options* options,
                       int64_t timeout_ms) {
  // Nobody can cancel the call yet, and Python handles no signal.
  const kvd::embed::BlockingCall blocking(kvd::embed::After(std::chrono::milliseconds(100)));
  return kvd_read(client, kvd_only(key), options, timeout_ms);
}

kvd_call* kvd_write(kvd_client* client, kvd_bytes key, kvd_bytes value, const kvd_write_options* options,
                    int64_t timeout_ms) {
  return BeginCall(timeout_ms, [&](const CallOptions& call) {
    return Async(client).Write(FromC(key), FromC(value), FromC(options), call);
  });
}

kvd_call* kvd_erase(kvd_client* client, kvd_range keys, int previous, int64_t timeout_ms) {
  CArguments arguments;
  const kvd::KeyRange range = arguments.Range(keys);
  return arguments.Begin(timeout_ms, [&](const CallOptions& call) {
    return Async(client).Erase(range, {.previous = previous != 0}, call);
  });
}

kvd_cursor* kvd_scan(kvd_client* client, kvd_range keys, const kvd_read_options* options) {
  CArguments arguments;
  kvd::Cursor cursor = Async(client).Scan(arguments.Range(keys), arguments.Reading(options));
  return new kvd_cursor{arguments.status(), std::move(cursor)};
}

kvd_call* kvd_cursor_next(kvd_cursor* cursor, int64_t timeout_ms) {
  if (!cursor->refused.ok()) return EndedCall(cursor->refused);
  return BeginCall(timeout_ms, [&](const CallOptions& call) { return cursor->cursor.NextAsync(call); });
}

void kvd_cursor_free(kvd_cursor* cursor) {
  delete cursor;
}

kvd_call* kvd_execute(kvd_client* client, const kvd_txn* txn, int64_t timeout_ms) {
  CArguments arguments;
  const kvd::Txn converted = arguments.Transaction(txn);
  return arguments.Begin(timeout_ms,
                         [&](const CallOptions& call) { return Async(client).Execute(converted, call); });
}

kvd_call* kvd_transact(kvd_client* client, int (*body)(kvd_attempt* attempt, void* context), void* context,
                       int64_t timeout_ms) {
  auto* call = new kvd_call;
  const CallOptions options{kvd::embed::TimeoutFromC(timeout_ms), call->stop.get_token()};
  const auto run_body = [body, context](kvd::Attempt& attempt) {
    kvd_attempt handle{attempt};
    return StatusOfBody(body(&handle, context));
  };
  call->source = std::make_unique<DeferredTransact>(
      [client, run_body, options] { return client->client->Transact(run_body, options); });
  return call;
}

kvd_call* kvd_attempt_get(kvd_attempt* attempt, kvd_bytes key) {
  return EndedCall(attempt->object.Get(FromC(key)));
}

kvd_call* kvd_attempt_list(kvd_attempt* attempt, kvd_bytes prefix) {
  return EndedCall(attempt->object.List(FromC(prefix)));
}

void kvd_attempt_put(kvd_attempt* attempt, kvd_bytes key, kvd_bytes value, int64_t lease) {
  attempt->object.Put(FromC(key), FromC(value), lease);
}

void kvd_attempt_delete(kvd_attempt* attempt, kvd_bytes key) {
  attempt->object.Delete(FromC(key));
}

kvd_call* kvd_watch_range(kvd_client* client, kvd_range keys, const kvd_watch_options* options,
                          int64_t timeout_ms) {
  CArguments arguments;
  const kvd::KeyRange range = arguments.Range(keys);
  const kvd_watch_options given = options != nullptr ? *options : kvd_watch_options{};
  const kvd::WatchOptions watch{.from_revision = given.from_revision,
                                .previous = given.previous != 0,
                                .progress = given.progress != 0,
                                .no_puts = given.no_puts != 0,
                                .no_deletes = given.no_deletes != 0};
  return arguments.Begin(
      timeout_ms, [&](const CallOptions& call) { return Async(client).WatchRange(range, watch, call); });
}

kvd_call* kvd_watcher_next(kvd_watcher* watcher, int64_t timeout_ms) {
  return BeginCall(timeout_ms, [&](const CallOptions& call) { return watcher->object->NextAsync(call); });
}

void kvd_watcher_request_progress(kvd_watcher* watcher) {
  watcher->object->RequestProgress();
}

void kvd_watcher_cancel(kvd_watcher* watcher) {
  watcher->object->Cancel();
}

void kvd_watcher_free(kvd_watcher* watcher) {
  delete watcher;
}

kvd_call* kvd_open_mirror(kvd_client* client, kvd_range keys,
                          void (*on_change)(const kvd_response* changes, void* context), void* context,
                          int64_t timeout_ms) {
  CArguments arguments;
  const kvd::KeyRange range = arguments.Range(keys);
  kvd::MirrorOptions mirror;
  if (on_change != nullptr) {
    mirror.on_change = [on_change, context](const kvd::Changes& changes) {
      kvd::embed::CResponse response;
      response.Borrow(changes);
      on_change(&response.view(), context);
    };
  }
  return arguments.Begin(
      timeout_ms, [&](const CallOptions& call) { return Async(client).OpenMirror(range, mirror, call); });
}

kvd_call* kvd_mirror_get(const kvd_mirror* mirror, kvd_bytes key) {
  return EndedCall(kvd::Result<std::optional<kvd::KeyValue>>(mirror->object->Get(FromC(key))));
}

kvd_call* kvd_mirror_list(const kvd_mirror* mirror, kvd_bytes prefix) {
  return EndedCall(kvd::Result<kvd::Page>(mirror->object->List(FromC(prefix))));
}

kvd_call* kvd_mirror_keys(const kvd_mirror* mirror, kvd_bytes prefix) {
  return EndedCall(kvd::Result<kvd::Page>(kvd::embed::KeysOfMirror(*mirror->object, FromC(prefix))));
}

int64_t kvd_mirror_size(const kvd_mirror* mirror) {
  return static_cast<int64_t>(kvd::embed::SizeOfMirror(*mirror->object));
}

int kvd_mirror_contains(const kvd_mirror* mirror, kvd_bytes key) {
  return kvd::embed::MirrorContains(*mirror->object, FromC(key));
}

kvd_call* kvd_mirror_status(const kvd_mirror* mirror) {
  return EndedCall(mirror->object->status());
}

int64_t kvd_mirror_revision(const kvd_mirror* mirror) {
  return mirror->object->revision();
}

kvd_call* kvd_mirror_reach(kvd_mirror* mirror, int64_t revision, int64_t timeout_ms) {
  return BeginCall(timeout_ms,
                   [&](const CallOptions& call) { return mirror->object->ReachAsync(revision, call); });
}

void kvd_mirror_free(kvd_mirror* mirror) {
  delete mirror;
}

kvd_call* kvd_grant_lease(kvd_client* client, int64_t ttl_s, int64_t id, int64_t timeout_ms) {
  return BeginCall(timeout_ms, [&](const CallOptions& call) {
    return Async(client).GrantLease(seconds(ttl_s), id, call);
  });
}

kvd_call* kvd_renew_lease(kvd_client* client, int64_t id, int64_t timeout_ms) {
  return BeginCall(timeout_ms, [&](const CallOptions& call) { return Async(client).RenewLease(id, call); });
}

kvd_call* kvd_describe_lease(kvd_client* client, int64_t id, int64_t timeout_ms) {
  return BeginCall(timeout_ms,
                   [&](const CallOptions& call) { return Async(client).DescribeLease(id, call); });
}

kvd_call* kvd_revoke_lease(kvd_client* client, int64_t id, int64_t timeout_ms) {
  return BeginCall(timeout_ms, [&](const CallOptions& call) { return Async(client).RevokeLease(id, call); });
}

kvd_call* kvd_list_leases(kvd_client* client, int64_t timeout_ms) {
  return BeginCall(timeout_ms, [&](const CallOptions& call) { return Async(client).ListLeases(call); });
}

kvd_call* kvd_open_session(kvd_client* client, int64_t ttl_s, int64_t timeout_ms) {
  return BeginCall(timeout_ms,
                   [&](const CallOptions& call) { return Async(client).OpenSession(seconds(ttl_s), call); });
}

kvd_call* kvd_resume_session(kvd_client* client, int64_t id, int64_t timeout_ms) {
  kvd_call* const resuming =
      BeginCall(timeout_ms, [&](const CallOptions& call) { return Async(client).ResumeSession(id, call); });
  resuming->ending->resumes_lease = true;
  return resuming;
}

int64_t kvd_session_id(const kvd_session* session) {
  return session->object->id();
}

int64_t kvd_session_ttl_s(const kvd_session* session) {
  return session->object->ttl().count();
}

int kvd_session_is_alive(const kvd_session* session) {
  return session->object->is_alive();
}

kvd_call* kvd_session_ended(kvd_session* session) {
  return BeginCall(KVD_FOREVER, [&](const CallOptions&) { return session->object->Ended(); });
}

kvd_call* kvd_session_revoke(kvd_session* session, int64_t timeout_ms) {
  return BeginCall(timeout_ms, [&](const CallOptions& call) { return session->object->RevokeAsync(call); });
}

void kvd_session_detach(kvd_session* session) {
  session->object->Detach();
}

void kvd_session_free(kvd_session* session) {
  delete session;
}

kvd_call* kvd_claim_lock(kvd_client* client, kvd_bytes name, const kvd_claim_options* options,
                         int64_t timeout_ms) {
  return kvd_campaign(client, name, kvd_text(""), options, timeout_ms);
}

kvd_call* kvd_campaign(kvd_client* client, kvd_bytes election, kvd_bytes value,
                       const kvd_claim_options* options, int64_t timeout_ms) {
  return BeginCall(timeout_ms, [&](const CallOptions& call) {
    return Async(client).Elect(FromC(election), FromC(value), ClaimFromC(options), call);
  });
}

int kvd_claim_is_held(const kvd_claim* claim) {
  return claim->object->is_held();
}

kvd_compare kvd_claim_guard(const kvd_claim* claim) {
  return {kvd_only(kvd::embed::ToC(claim->object->key())),
          KVD_OF_CREATE_REVISION,
          KVD_EQUAL,
          claim->object->revision(),
          {}};
}

int64_t kvd_claim_lease(const kvd_claim* claim) {
  return claim->object->lease();
}

kvd_call* kvd_claim_ended(kvd_claim* claim) {
  return BeginCall(KVD_FOREVER, [&](const CallOptions&) { return claim->object->Ended(); });
}

kvd_call* kvd_claim_proclaim(kvd_claim* claim, kvd_bytes value, int64_t timeout_ms) {
  return BeginCall(timeout_ms,
                   [&](const CallOptions& call) { return claim->object->ProclaimAsync(FromC(value), call); });
}

kvd_call* kvd_claim_release(kvd_claim* claim, int64_t timeout_ms) {
  return BeginCall(timeout_ms, [&](const CallOptions& call) { return claim->object->ReleaseAsync(call); });
}

void kvd_claim_free(kvd_claim* claim) {
  delete claim;
}

kvd_call* kvd_leader_of(kvd_client* client, kvd_bytes election, int64_t timeout_ms) {
  return BeginCall(timeout_ms,
                   [&](const CallOptions& call) { return Async(client).LeaderOf(FromC(election), call); });
}

kvd_call* kvd_observe(kvd_client* client, kvd_bytes election, int64_t timeout_ms) {
  return BeginCall(timeout_ms,
                   [&](const CallOptions& call) { return Async(client).Observe(FromC(election), call); });
}

kvd_call* kvd_observer_next(kvd_observer* observer, int64_t timeout_ms) {
  return BeginCall(timeout_ms, [&](const CallOptions& call) { return observer->object->NextAsync(call); });
}

void kvd_observer_cancel(kvd_observer* observer) {
  observer->object->Cancel();
}

void kvd_observer_free(kvd_observer* observer) {
  delete observer;
}
