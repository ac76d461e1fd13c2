// Puts and gets per second of a store inside the program: an embedded kvd without and with a socket, SQLite and RocksDB. Each
// runs with and without a wait for the disk. Also the time that an embedded member takes to start.
//
//   embedded_bench [SECONDS [DIRECTORY]]    of each measurement (default: 1); for the data (default: a new one in /var/tmp)
#include <rocksdb/db.h>
#include <rocksdb/version.h>
#include <sqlite3.h>
#include <unistd.h>

#include <algorithm>
#include <atomic>
#include <chrono>
#include <cstdio>
#include <cstdlib>
#include <filesystem>
#include <functional>
#include <map>
#include <memory>
#include <mutex>
#include <optional>
#include <random>
#include <stdexcept>
#include <string>
#include <string_view>
#include <thread>
#include <utility>
#include <vector>

#include "kvd/kvd.h"

namespace {

using Clock = std::chrono::steady_clock;
using Seconds = std::chrono::duration<double>;

constexpr int kRounds = 5;
constexpr int kPairs = 15;
constexpr int kManyThreads = 16;
constexpr int kKeys = 10'000;
constexpr size_t kValueBytes = 256;

void Must(bool ok, const std::string& what) {
  if (!ok) throw std::runtime_error(what);
}

class Store {
 public:
  virtual ~Store() = default;
  // Any thread. Throws after an error.
  virtual void Put(const std::string& key, const std::string& value) = 0;
  // REQUIRES: the key exists.
  virtual std::string Get(const std::string& key) = 0;
};

class Embedded final : public Store {
 public:
  // `endpoint` empty: without a socket.
  Embedded(const std::string& directory, bool synced, const std::string& endpoint, kvd::CallOptions puts = {})
      : puts_(std::move(puts)) {
    kvd::Result<std::unique_ptr<kvd::Member>> member =
        kvd::Member::Start({.data_dir = directory, .client_url = endpoint, .sync = synced});
    Must(member.ok(), member.status().message());
    member_ = *std::move(member);
    if (endpoint.empty()) return;
    kvd::Result<std::unique_ptr<kvd::Client>> client = kvd::Client::Connect({.endpoints = {endpoint}});
    Must(client.ok(), client.status().message());
    remote_ = *std::move(client);
  }
  void Put(const std::string& key, const std::string& value) override {
    const kvd::Result<int64_t> put = client().Put(key, value, 0, puts_);
    Must(put.ok(), put.status().message());
  }
  std::string Get(const std::string& key) override {
    kvd::Result<std::optional<kvd::KeyValue>> found = client().Get(key);
    Must(found.ok() && found->has_value(), found.status().message());
    return std::move((*found)->value);
  }

 private:
  kvd::Client& client() { return remote_ != nullptr ? *remote_ : member_->client(); }

  const kvd::CallOptions puts_;
  std::unique_ptr<kvd::Member> member_;
  std::unique_ptr<kvd::Client> remote_;
};

// SQLite has one writer at a time, so all threads share a connection.
class Sqlite final : public Store {
 public:
  Sqlite(const std::string& directory, bool synced) {
    std::filesystem::create_directories(directory);
    Check(sqlite3_open((directory + "/db").c_str(), &db_));
    const std::string setup = std::string("PRAGMA journal_mode=WAL; PRAGMA synchronous=") +
                              (synced ? "FULL" : "OFF") +
                              "; CREATE TABLE kv(key TEXT PRIMARY KEY, value BLOB) WITHOUT ROWID";
    Check(sqlite3_exec(db_, setup.c_str(), nullptr, nullptr, nullptr));
    Check(sqlite3_prepare_v2(db_, "INSERT OR REPLACE INTO kv VALUES(?, ?)", -1, &put_, nullptr));
    Check(sqlite3_prepare_v2(db_, "SELECT value FROM kv WHERE key = ?", -1, &get_, nullptr));
  }
  ~Sqlite() override {
    sqlite3_finalize(put_);
    sqlite3_finalize(get_);
    sqlite3_close(db_);
  }
  void Put(const std::string& key, const std::string& value) override {
    const std::lock_guard lock(mutex_);
    sqlite3_bind_text(put_, 1, key.data(), static_cast<int>(key.size()), SQLITE_STATIC);
    sqlite3_bind_blob(put_, 2, value.data(), static_cast<int>(value.size()), SQLITE_STATIC);
    Must(sqlite3_step(put_) == SQLITE_DONE, sqlite3_errmsg(db_));
    sqlite3_reset(put_);
  }
  std::string Get(const std::string& key) override {
    const std::lock_guard lock(mutex_);
    sqlite3_bind_text(get_, 1, key.data(), static_cast<int>(key.size()), SQLITE_STATIC);
    if (sqlite3_step(get_) != SQLITE_ROW) Must(false, sqlite3_errmsg(db_));
    const auto* bytes = static_cast<const char*>(sqlite3_column_blob(get_, 0));
    std::string value(bytes, static_cast<size_t>(sqlite3_column_bytes(get_, 0)));
    sqlite3_reset(get_);
    return value;
  }

 private:
  void Check(int result) { Must(result == SQLITE_OK, sqlite3_errmsg(db_)); }

  std::mutex mutex_;
  sqlite3* db_ = nullptr;
  sqlite3_stmt* put_ = nullptr;
  sqlite3_stmt* get_ = nullptr;
};

class Rocks final : public Store {
 public:
  Rocks(const std::string& directory, bool synced) {
    rocksdb::Options options;
    options.create_if_missing = true;
#if ROCKSDB_MAJOR >= 10
    const rocksdb::Status status = rocksdb::DB::Open(options, directory, &db_);
#else
    rocksdb::DB* db = nullptr;
    const rocksdb::Status status = rocksdb::DB::Open(options, directory, &db);
    db_.reset(db);
#endif
    Must(status.ok(), status.ToString());
    write_.sync = synced;
  }
  void Put(const std::string& key, const std::string& value) override {
    const rocksdb::Status status = db_->Put(write_, key, value);
    Must(status.ok(), status.ToString());
  }
  std::string Get(const std::string& key) override {
    std::string value;
    const rocksdb::Status status = db_->Get(rocksdb::ReadOptions(), key, &value);
    Must(status.ok(), status.ToString());
    return value;
  }

 private:
  std::unique_ptr<rocksdb::DB> db_;
  rocksdb::WriteOptions write_;
};

double PutsPerSecond(Store& store, int threads, Seconds time) {
  std::atomic<uint64_t> puts{0};
  std::vector<std::thread> running;
  running.reserve(static_cast<size_t>(threads));
  const Clock::time_point begin = Clock::now();
  for (int i = 0; i < threads; ++i) {
    running.emplace_back([&, i] {
      std::minstd_rand random(static_cast<unsigned>(i + 1));
      const std::string value(kValueBytes, 'v');
      uint64_t done = 0;
      for (; Clock::now() - begin < time; ++done) store.Put("key" + std::to_string(random() % kKeys), value);
      puts += done;
    });
  }
  for (std::thread& thread : running) thread.join();
  return static_cast<double>(puts) / Seconds(Clock::now() - begin).count();
}

// Of one thread.
double GetsPerSecond(Store& store, Seconds time) {
  const std::string value(kValueBytes, 'v');
  for (int i = 0; i < kKeys; ++i) store.Put("key" + std::to_string(i), value);
  std::minstd_rand random(1);
  uint64_t gets = 0;
  const Clock::time_point begin = Clock::now();
  for (; Clock::now() - begin < time; ++gets) {
    if (store.Get("key" + std::to_string(random() % kKeys)) != value) Must(false, "a wrong value");
  }
  return static_cast<double>(gets) / Seconds(Clock::now() - begin).count();
}

double Median(std::vector<double> values) {
  std::sort(values.begin(), values.end());
  return values[values.size() / 2];
}

using OpenStore = std::function<std::unique_ptr<Store>(const std::string& directory, bool synced)>;

// The puts of one thread in `a` over those in `b`, sorted. The speed of a virtual machine changes within seconds, so
// the runs of a pair follow one another directly, in alternating order.
std::vector<double> PutRatios(const OpenStore& a, const OpenStore& b, bool synced, Seconds time,
                              const std::string& directory) {
  const auto rate = [&](const OpenStore& open) {
    const double puts = PutsPerSecond(*open(directory, synced), 1, time);
    std::filesystem::remove_all(directory);
    return puts;
  };
  std::vector<double> ratios;
  for (int pair = 0; pair < kPairs; ++pair) {
    const bool a_first = pair % 2 == 0;
    const double first = rate(a_first ? a : b);
    const double second = rate(a_first ? b : a);
    ratios.push_back(a_first ? first / second : second / first);
  }
  std::sort(ratios.begin(), ratios.end());
  return ratios;
}

void Run(Seconds time, const std::string& directory) {
  const std::map<std::string, OpenStore> stores = {
      {"kvd, embedded",
       [](const auto& dir, bool synced) { return std::make_unique<Embedded>(dir, synced, ""); }},
      // As a call of RocksDB or SQLite, which has no timeout either.
      {"kvd, embedded, no timeout",
       [](const auto& dir, bool synced) {
         return std::make_unique<Embedded>(dir, synced, "", kvd::CallOptions{.timeout = kvd::kForever});
       }},
      {"kvd, through a socket",
       [](const auto& dir, bool synced) {
         return std::make_unique<Embedded>(dir, synced, "127.0.0.1:23790");
       }},
      {"RocksDB", [](const auto& dir, bool synced) { return std::make_unique<Rocks>(dir, synced); }},
      {"SQLite", [](const auto& dir, bool synced) { return std::make_unique<Sqlite>(dir, synced); }},
  };
  std::filesystem::create_directories(directory);
  std::map<std::string, std::map<std::pair<bool, int>, std::vector<double>>> rates;
  std::map<std::string, std::vector<double>> gets;
  std::vector<double> starts;
  for (int round = 0; round < kRounds; ++round) {
    for (const auto& [name, open] : stores) {
      for (const bool synced : {true, false}) {
        const Clock::time_point begin = Clock::now();
        std::unique_ptr<Store> store = open(directory + "/store", synced);
        if (name == "kvd, embedded" && synced) starts.push_back(Seconds(Clock::now() - begin).count() * 1000);
        for (const int threads : {1, kManyThreads}) {
          rates[name][{synced, threads}].push_back(PutsPerSecond(*store, threads, time));
        }
        if (!synced) gets[name].push_back(GetsPerSecond(*store, time));
        store.reset();
        std::filesystem::remove_all(directory + "/store");
      }
    }
  }
  std::printf(
      "Puts per second, and gets in the last column: %d keys, values of %zu bytes, median of %d rounds\n\n",
      kKeys, kValueBytes, kRounds);
  std::printf(
      "| | 1 thread | %d threads | 1 thread, no sync | %d threads, no sync | gets, 1 thread |\n"
      "|---|---|---|---|---|---|\n",
      kManyThreads, kManyThreads);
  for (const auto& [name, found] : rates) {
    std::printf("| %s |", name.c_str());
    for (const bool synced : {true, false}) {
      for (const int threads : {1, kManyThreads}) std::printf(" %.0f |", Median(found.at({synced, threads})));
    }
    std::printf(" %.0f |\n", Median(gets.at(name)));
  }
  std::printf("\nOne thread, embedded: gets are %.2f of SQLite's.\n",
              Median(gets["kvd, embedded"]) / Median(gets["SQLite"]));
  for (const bool synced : {true, false}) {
    const std::vector<double> ratios =
        PutRatios(stores.at("kvd, embedded"), stores.at("RocksDB"), synced, time, directory + "/store");
    std::printf("Puts %s sync are %.2f of RocksDB's (median of %d pairs; quartiles %.2f and %.2f).\n",
                synced ? "with" : "without", Median(ratios), kPairs, ratios[kPairs / 4],
                ratios[3 * kPairs / 4]);
  }
  std::printf("\nAn embedded member with an empty store starts in %.0f ms.\n", Median(starts));
}

}  // namespace

int main(int argc, char** argv) {
  const double seconds = argc > 1 ? std::atof(argv[1]) : 1;
  const std::string directory = argc > 2 ? argv[2] : "/var/tmp/embedded_bench." + std::to_string(getpid());
  int result = 0;
  try {
    Run(Seconds(seconds), directory);
  } catch (const std::exception& error) {
    std::fprintf(stderr, "embedded_bench: %s\n", error.what());
    result = 1;
  }
  std::error_code ignored;
  std::filesystem::remove_all(directory, ignored);
  return result;
}
