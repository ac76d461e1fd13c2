// The short forms of the C interface, which block.
#include "kvd/c.h"

#include <chrono>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "embed/c/c_arguments.h"
#include "embed/c/c_call.h"
#include "embed/c/c_handles.h"
#include "kvd/kvd.h"

struct kvd_watch {
  std::unique_ptr<kvd::Watch> watch;
};
struct kvd_result {
  std::vector<kvd::Event> events;
};

using kvd::embed::FromC;
using kvd::embed::ReportToC;
using kvd::embed::ToC;

namespace {

template <typename T>
int Store(const kvd::Result<T>& result, T* to) {
  if (!result.ok()) return ReportToC(result.status());
  if (to != nullptr) *to = *result;
  return KVD_OK;
}

}  // namespace

int kvd_start(const char* data_dir, const char* const* flags, size_t flag_count, kvd_member** member) {
  auto started = kvd::Member::Start(
      {.data_dir = kvd::embed::DataPathFromC(data_dir), .flags = FromC(flags, flag_count)});
  if (!started.ok()) return ReportToC(started.status());
  *member = new kvd_member(*std::move(started));
  return KVD_OK;
}

void kvd_halt(kvd_member* member) {
  member->member->Stop();
}

void kvd_stop(kvd_member* member) {
  delete member;
}

kvd_client* kvd_member_client(kvd_member* member) {
  return &member->client;
}

int kvd_connect(const char* const* endpoints, size_t endpoint_count, const char* user, const char* password,
                kvd_client** client) {
  kvd_client_options options = {};
  options.endpoints = endpoints;
  options.endpoint_count = endpoint_count;
  options.user = user;
  options.password = password;
  return kvd_open_client(&options, client);
}

void kvd_disconnect(kvd_client* client) {
  delete client;
}

int kvd_put(kvd_client* client, kvd_bytes key, kvd_bytes value, int64_t* revision) {
  return Store(client->client->Put(FromC(key), FromC(value)), revision);
}

int kvd_put_if(kvd_client* client, kvd_bytes key, kvd_bytes value, int64_t mod_revision, int* done) {
  const std::string name(FromC(key));
  const auto outcome =
      client->client->Execute({.conditions = {kvd::Compare::ModRevision(name, kvd::Is::kEqual, mod_revision)},
                               .then = {kvd::Op::Write(name, std::string(FromC(value)))}});
  if (!outcome.ok()) return ReportToC(outcome.status());
  *done = outcome->conditions_held ? 1 : 0;
  return KVD_OK;
}

int kvd_get(kvd_client* client, kvd_bytes key, kvd_result** result) {
  auto found = client->client->Get(FromC(key));
  if (!found.ok()) return ReportToC(found.status());
  *result = new kvd_result;
  if (*found) (*result)->events.push_back({false, **std::move(found)});
  return KVD_OK;
}

int kvd_list(kvd_client* client, kvd_bytes prefix, int64_t limit, kvd_result** result) {
  auto found = client->client->List(FromC(prefix), limit);
  if (!found.ok()) return ReportToC(found.status());
  *result = new kvd_result;
  for (kvd::KeyValue& kv : *found) (*result)->events.push_back({false, std::move(kv)});
  return KVD_OK;
}

int kvd_delete(kvd_client* client, kvd_bytes key, int64_t* deleted) {
  return Store(client->client->Delete(FromC(key)), deleted);
}

int kvd_watch_prefix(kvd_client* client, kvd_bytes prefix, int64_t from_revision, kvd_watch** watch) {
  auto started = client->client->WatchPrefix(FromC(prefix), from_revision);
  if (!started.ok()) return ReportToC(started.status());
  *watch = new kvd_watch{*std::move(started)};
  return KVD_OK;
}

int kvd_next(kvd_watch* watch, int64_t timeout_ms, kvd_result** result) {
  auto events = watch->watch->Next(std::chrono::milliseconds(timeout_ms));
  if (!events.ok()) return ReportToC(events.status());
  *result = new kvd_result{*std::move(events)};
  return KVD_OK;
}

void kvd_cancel(kvd_watch* watch) {
  watch->watch->Cancel();
}

void kvd_unwatch(kvd_watch* watch) {
  delete watch;
}

size_t kvd_count(const kvd_result* result) {
  return result->events.size();
}

kvd_bytes kvd_key(const kvd_result* result, size_t at) {
  return ToC(result->events[at].kv.key);
}

kvd_bytes kvd_value(const kvd_result* result, size_t at) {
  return ToC(result->events[at].kv.value);
}

int64_t kvd_mod_revision(const kvd_result* result, size_t at) {
  return result->events[at].kv.mod_revision;
}

int kvd_is_delete(const kvd_result* result, size_t at) {
  return result->events[at].is_delete ? 1 : 0;
}

void kvd_free(kvd_result* result) {
  delete result;
}
