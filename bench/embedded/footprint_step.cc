// One step of footprint.py, in a process of its own. It prints lines of "measure<TAB>value".
//
//   footprint_step kvd|sqlite STEP DIRECTORY
#include <sqlite3.h>
#include <sys/resource.h>

#include <algorithm>
#include <chrono>
#include <cstdio>
#include <cstdlib>
#include <ctime>
#include <filesystem>
#include <functional>
#include <memory>
#include <random>
#include <span>
#include <string>
#include <string_view>
#include <thread>
#include <utility>
#include <vector>

#include "kvd/kvd.h"

namespace {

using Pair = std::pair<std::string, std::string>;
using Pairs = std::span<const Pair>;

constexpr size_t kValueBytes = 256;
constexpr size_t kManyKeys = 100'000;

void Must(bool holds, int line = __builtin_LINE()) {
  if (holds) return;
  std::fprintf(stderr, "footprint_step: line %d failed\n", line);
  std::_Exit(1);
}

class KvdStore {
 public:
  KvdStore(const std::string& directory, bool shared) {
    kvd::Member::Options options;
    options.data_dir = directory;
    options.shared = shared;
    auto started = kvd::Member::Start(options);
    Must(started.ok());
    member_ = *std::move(started);
  }
  void Put(const Pair& pair) {
    const kvd::Result<int64_t> put = member_->client().Put(pair.first, pair.second);
    Must(put.ok());
    revision_ = *put;
  }
  void Load(Pairs pairs) {
    constexpr size_t kMostOperations = 128;
    while (!pairs.empty()) {
      kvd::Txn txn;
      for (const auto& [key, value] : pairs.first(std::min(kMostOperations, pairs.size())))
        txn.then.push_back(kvd::Op::Write(key, value));
      Must(member_->client().Execute(txn).ok());
      pairs = pairs.subspan(txn.then.size());
    }
  }
  std::string Get(const std::string& key) {
    auto found = member_->client().Get(key);
    Must(found.ok());
    return std::move(*found).value_or(kvd::KeyValue()).value;
  }
  void Scan(auto take) {
    for (const auto& kv : member_->client().Scan(kvd::KeyRange::All())) take(kv->key, kv->value);
  }
  void Compact() { Must(member_->client().admin().Compact(revision_).Get().ok()); }

 private:
  std::unique_ptr<kvd::Member> member_;
  int64_t revision_ = 0;
};

class SqliteStore {
 public:
  SqliteStore(const std::string& directory, bool /*shared*/) {
    std::filesystem::create_directory(directory);
    Must(sqlite3_open((directory + "/db").c_str(), &db_) == SQLITE_OK);
    Run("pragma busy_timeout=10000; pragma journal_mode=wal; pragma synchronous=full");
    Run("create table if not exists kv(k blob primary key, v blob) without rowid");
    sqlite3_prepare_v2(db_, "replace into kv values(?, ?)", -1, &put_, nullptr);
    sqlite3_prepare_v2(db_, "select v from kv where k = ?", -1, &get_, nullptr);
    sqlite3_prepare_v2(db_, "select k, v from kv order by k", -1, &scan_, nullptr);
  }
  ~SqliteStore() {
    for (sqlite3_stmt* statement : {put_, get_, scan_}) sqlite3_finalize(statement);
    sqlite3_close(db_);
  }
  SqliteStore(const SqliteStore&) = delete;
  SqliteStore& operator=(const SqliteStore&) = delete;

  void Put(const Pair& pair) {
    sqlite3_bind_blob64(put_, 1, pair.first.data(), pair.first.size(), nullptr);
    sqlite3_bind_blob64(put_, 2, pair.second.data(), pair.second.size(), nullptr);
    Must(sqlite3_step(put_) == SQLITE_DONE);
    sqlite3_reset(put_);
  }
  void Load(Pairs pairs) {
    Run("begin");
    for (const Pair& pair : pairs) Put(pair);
    Run("commit");
  }
  std::string Get(const std::string& key) {
    sqlite3_bind_blob64(get_, 1, key.data(), key.size(), nullptr);
    Must(sqlite3_step(get_) == SQLITE_ROW);
    std::string value(Column(get_, 0));
    sqlite3_reset(get_);
    return value;
  }
  void Scan(auto take) {
    while (sqlite3_step(scan_) == SQLITE_ROW) take(Column(scan_, 0), Column(scan_, 1));
    sqlite3_reset(scan_);
  }
  void Compact() {}  // it keeps no history

 private:
  void Run(const char* sql) { Must(sqlite3_exec(db_, sql, nullptr, nullptr, nullptr) == SQLITE_OK); }
  static std::string_view Column(sqlite3_stmt* row, int i) {
    return {static_cast<const char*>(sqlite3_column_blob(row, i)),
            static_cast<size_t>(sqlite3_column_bytes(row, i))};
  }

  sqlite3* db_ = nullptr;
  sqlite3_stmt* put_ = nullptr;
  sqlite3_stmt* get_ = nullptr;
  sqlite3_stmt* scan_ = nullptr;
};

// In random order. Half of each value compresses.
std::vector<Pair> MakePairs(size_t count, size_t value_bytes = kValueBytes) {
  std::mt19937_64 random(count);
  std::vector<Pair> pairs;
  for (size_t i = 0; i < count; ++i) {
    pairs.emplace_back("key/" + std::to_string(100'000'000 + i), std::string(value_bytes, 'x'));
    std::generate_n(pairs.back().second.begin(), value_bytes / 2,
                    [&] { return static_cast<char>(random()); });
  }
  std::shuffle(pairs.begin(), pairs.end(), random);
  return pairs;
}

// Prints the CPU time of the process in microseconds, divided by `divisor`.
void Time(const char* measure, double divisor, const std::function<void()>& work) {
  const std::clock_t before = std::clock();
  work();
  std::printf("%s\t%g\n", measure, static_cast<double>(std::clock() - before) / divisor);
}

void Idle() {
  constexpr int kSettleSeconds = 3;
  constexpr int kSeconds = 10;
  const auto sleep_and_count = [](int seconds) {
    std::this_thread::sleep_for(std::chrono::seconds(seconds));
    rusage usage{};
    getrusage(RUSAGE_SELF, &usage);
    return static_cast<double>(usage.ru_nvcsw);
  };
  std::puts("open");
  std::fflush(stdout);
  const double before = sleep_and_count(kSettleSeconds);
  const auto threads = std::distance(std::filesystem::directory_iterator("/proc/self/task"), {});
  std::printf("wake-ups/s\t%g\nthreads\t%td\n", (sleep_and_count(kSeconds) - before - 1) / kSeconds, threads);
  std::fflush(stdout);
  std::getchar();  // a close would disturb the other process of a shared store
}

template <typename Store>
void ReadMany(const std::string& directory) {
  std::unique_ptr<Store> store;
  Time("open 100,000 keys: CPU ms", 1000, [&] { store = std::make_unique<Store>(directory, false); });
  for (const char* measure : {"first scan: CPU ms", "second scan: CPU ms", "third scan: CPU ms"}) {
    Pair copy;
    size_t count = 0;
    Time(measure, 1000, [&] {
      store->Scan([&](std::string_view key, std::string_view value) {
        copy.first = key;
        copy.second = value;
        ++count;
      });
    });
    Must(count == kManyKeys);
  }
}

template <typename Store>
void RunStep(std::string_view step, const std::string& directory) {
  if (step == "read") return ReadMany<Store>(directory);
  Store store(directory, step == "share");
  if (step == "idle" || step == "share") {
    store.Load(MakePairs(100));
    Idle();
  } else if (step == "load") {
    store.Load(MakePairs(kManyKeys));
  } else if (step == "overwrite") {
    const std::vector<Pair> pairs = MakePairs(2, 100'000);
    for (size_t i = 0; i < 1500; ++i) store.Put({"key", pairs[i % 2].second});
    store.Compact();
  } else {
    Must(step == "calls");
    constexpr size_t kPuts = 2000;
    constexpr size_t kGets = 50'000;
    const std::vector<Pair> pairs = MakePairs(kPuts);
    Time("put: CPU µs", kPuts, [&] {
      for (const Pair& pair : pairs) store.Put(pair);
    });
    Time("get: CPU µs", kGets, [&] {
      for (size_t i = 0; i < kGets; ++i) Must(store.Get(pairs[i % kPuts].first).size() == kValueBytes);
    });
  }
}

}  // namespace

int main(int argc, char** argv) {
  Must(argc == 4);
  (std::string_view(argv[1]) == "kvd" ? RunStep<KvdStore> : RunStep<SqliteStore>)(argv[2], argv[3]);
}
