// The calls of interfaces.py in C++, in C and to SQLite's C interface. That script loads this module, and measures.
#include <sqlite3.h>

#include <chrono>
#include <cstdlib>
#include <functional>
#include <iostream>
#include <map>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "kvd/c.h"
#include "kvd/kvd.h"

namespace {

constexpr int64_t kTimeoutMs = 5000;  // the default of C++ and Python

// As the class Task of the script.
struct Task {
  std::string prefix;
  std::vector<std::string> keys;
  std::string value;
};
using Calls = std::map<std::string, std::function<void(const Task&, const std::string& key)>, std::less<>>;

void Expect(bool holds, int line = __builtin_LINE()) {
  if (holds) return;
  std::cerr << "interface_calls.cc:" << line << ": a call has failed\n";
  std::abort();
}

Calls OpenInCpp(const char* path, bool sync) {
  auto started = kvd::Member::Start({.data_dir = path, .sync = sync});
  Expect(started.ok());
  const std::shared_ptr<kvd::Member> member = *std::move(started);
  kvd::Client& store = member->client();
  Calls calls;
  calls["put"] = [member, &store](auto& task, auto& key) { Expect(store.Put(key, task.value).ok()); };
  calls["get"] = [&store](auto&, auto& key) { Expect(store.Get(key)->has_value()); };
  calls["list"] = [&store](auto& task, auto&) {
    Expect(store.List(task.prefix)->size() == task.keys.size());
  };
  calls["txn"] = [&store](auto& task, auto&) {
    kvd::Txn txn;
    for (const std::string& key : task.keys) txn.then.push_back(kvd::Op::Write(key, task.value));
    Expect(store.Execute(txn).ok());
  };
  calls["replay"] = [&store](auto& task, auto&) {
    const auto watch = store.WatchRange(kvd::KeyRange::Prefix(task.prefix), {.from_revision = 1});
    for (size_t seen = 0; seen < task.keys.size();) seen += (*watch)->Next()->events.size();
  };
  calls["lease"] = [&store](auto&, auto&) {
    Expect(store.RevokeLease(store.GrantLease(std::chrono::seconds(60))->id).ok());
  };
  calls["lock"] = [&store](auto&, auto&) { Expect((*store.Acquire("lock"))->Release().ok()); };
  return calls;
}

// Ends a call of C that has to succeed, and returns what `take` makes of it.
template <typename Take>
auto Finish(kvd_call* call, Take take) {
  Expect(kvd_call_response(call) != nullptr);
  const auto taken = take(call);
  kvd_call_free(call);
  return taken;
}

size_t KeysOf(kvd_call* call) {
  return Finish(call, [](kvd_call* ended) { return kvd_call_response(ended)->kv_count; });
}

kvd_bytes Bytes(const std::string& text) {
  return {text.data(), text.size()};
}

Calls OpenInC(const char* path, bool sync) {
  kvd_member_options options{};
  options.data_dir = path;
  options.no_sync = sync ? 0 : 1;
  const std::shared_ptr<kvd_member> member(Finish(kvd_start_member(&options, KVD_FOREVER), kvd_take_member),
                                           kvd_stop);
  kvd_client* const store = kvd_member_client(member.get());
  Calls calls;
  calls["put"] = [member, store](auto& task, auto& key) {
    Expect(kvd_call_finish(kvd_write(store, Bytes(key), Bytes(task.value), nullptr, kTimeoutMs)) == KVD_OK);
  };
  calls["get"] = [store](auto&, auto& key) {
    Expect(KeysOf(kvd_read_key(store, Bytes(key), nullptr, kTimeoutMs)) == 1);
  };
  calls["list"] = [store](auto& task, auto&) {
    Expect(KeysOf(kvd_read(store, kvd_prefix(Bytes(task.prefix)), nullptr, kTimeoutMs)) == task.keys.size());
  };
  calls["txn"] = [store](auto& task, auto&) {
    std::vector<kvd_op> puts;
    puts.reserve(task.keys.size());
    for (const std::string& key : task.keys)
      puts.push_back({KVD_OP_WRITE, kvd_only(Bytes(key)), Bytes(task.value), {}, {}, nullptr});
    const kvd_txn txn{nullptr, 0, puts.data(), puts.size(), nullptr, 0};
    Expect(kvd_call_finish(kvd_execute(store, &txn, kTimeoutMs)) == KVD_OK);
  };
  calls["replay"] = [store](auto& task, auto&) {
    kvd_watch_options all{};
    all.from_revision = 1;
    kvd_watcher* const watcher =
        Finish(kvd_watch_range(store, kvd_prefix(Bytes(task.prefix)), &all, kTimeoutMs), kvd_take_watcher);
    const auto events = [](kvd_call* call) { return kvd_call_response(call)->change_count; };
    for (size_t seen = 0; seen < task.keys.size();)
      seen += Finish(kvd_watcher_next(watcher, kTimeoutMs), events);
    kvd_watcher_free(watcher);
  };
  calls["lease"] = [store](auto&, auto&) {
    const auto id = [](kvd_call* call) { return kvd_call_response(call)->leases->id; };
    const int64_t lease = Finish(kvd_grant_lease(store, 60, 0, kTimeoutMs), id);
    Expect(kvd_call_finish(kvd_revoke_lease(store, lease, kTimeoutMs)) == KVD_OK);
  };
  calls["lock"] = [store](auto&, auto&) {
    kvd_claim_free(
        Finish(kvd_campaign(store, kvd_text("lock"), kvd_text(""), nullptr, kTimeoutMs), kvd_take_claim));
  };
  return calls;
}

Calls OpenSqlite(const char* path, bool sync) {
  sqlite3* opened = nullptr;
  Expect(sqlite3_open(path, &opened) == SQLITE_OK);
  const std::shared_ptr<sqlite3> database(opened, sqlite3_close_v2);
  Expect(sqlite3_exec(opened, sync ? "PRAGMA synchronous = FULL" : "PRAGMA synchronous = OFF", nullptr,
                      nullptr, nullptr) == SQLITE_OK);
  const auto call = [&database](const char* text, int expected) {
    sqlite3_stmt* made = nullptr;
    Expect(sqlite3_prepare_v2(database.get(), text, -1, &made, nullptr) == SQLITE_OK);
    return [database, statement = std::shared_ptr<sqlite3_stmt>(made, sqlite3_finalize), expected](
               auto& task, auto& key) {
      sqlite3_bind_text(statement.get(), 1, key.c_str(), -1, SQLITE_STATIC);
      if (expected == SQLITE_DONE)
        sqlite3_bind_blob64(statement.get(), 2, task.value.data(), task.value.size(), SQLITE_STATIC);
      Expect(sqlite3_step(statement.get()) == expected);
      sqlite3_reset(statement.get());
    };
  };
  return {{"put", call("REPLACE INTO kv VALUES (?, ?)", SQLITE_DONE)},
          {"get", call("SELECT value FROM kv WHERE key = ?", SQLITE_ROW)}};
}

}  // namespace

extern "C" {

// `interface` is "C++", "C" or "SQLite". The data at `path` exist.
void* OpenCalls(const char* interface, const char* path, bool sync) {
  const std::string_view name = interface;
  return new Calls((name == "C++" ? OpenInCpp : name == "C" ? OpenInC : OpenSqlite)(path, sync));
}

void RepeatCall(void* calls, const char* name, int times, const char* prefix, int keys, int value_bytes) {
  Task task{prefix, {}, std::string(static_cast<size_t>(value_bytes), 'v')};
  for (int i = 0; i < keys; ++i) task.keys.push_back(prefix + std::to_string(i));
  const auto& call = static_cast<Calls*>(calls)->at(name);
  for (int i = 0; i < times; ++i) call(task, task.keys[static_cast<size_t>(i % keys)]);
}

void CloseCalls(void* calls) {
  delete static_cast<Calls*>(calls);
}

}  // extern "C"
