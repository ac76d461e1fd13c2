// check perf and check datascale: write keys from many connections, and judge the cluster by the result.
#include <algorithm>
#include <array>
#include <atomic>
#include <cmath>
#include <map>
#include <thread>

#include "absl/strings/numbers.h"
#include "absl/strings/str_format.h"
#include "absl/time/clock.h"
#include "base/key_interval.h"
#include "base/mutex.h"
#include "base/random.h"
#include "base/shell_word.h"
#include "base/steady_time.h"
#include "base/strings.h"
#include "command.h"
#include "etcdserverpb/rpc.pb.h"
#include "progress.h"
#include "status/member_page.h"

namespace kvd::ctl {
namespace {

// The loads of etcdctl, so that results can be compared.
struct CheckLoad {
  std::string_view name, long_name;
  int writes_per_second;  // of check perf
  int64_t keys;           // of check datascale
  int clients;
};
constexpr std::array<CheckLoad, 4> kLoads = {{{"s", "small", 150, 10'000, 50},
                                              {"m", "medium", 1000, 100'000, 200},
                                              {"l", "large", 8000, 1'000'000, 500},
                                              {"xl", "xLarge", 15'000, 3'000'000, 1000}}};
constexpr absl::Duration kPerfTime = absl::Seconds(60);
constexpr size_t kPerfKeyBytes = 256, kPerfValueBytes = 1024;
constexpr size_t kScaleKeyBytes = 512, kScaleValueBytes = 512;
// What a cluster must reach to pass.
constexpr double kLeastThroughput = 0.9;  // of the load
constexpr double kSlowestSeconds = 0.5;
constexpr double kMostDeviationSeconds = 0.1;
constexpr absl::Duration kCleanupTimeout = absl::Seconds(30);

struct Results {
  int64_t count = 0;
  double sum = 0, squares = 0, slowest = 0;  // seconds
  std::map<std::string, int64_t> errors;

  void Add(const Status& status, double seconds) {
    if (!status.ok()) {
      ++errors[ErrorText(status)];
      return;
    }
    ++count;
    sum += seconds;
    squares += seconds * seconds;
    slowest = std::max(slowest, seconds);
  }
  void Add(const Results& other) {
    count += other.count;
    sum += other.sum;
    squares += other.squares;
    slowest = std::max(slowest, other.slowest);
    for (const auto& [text, times] : other.errors) errors[text] += times;
  }
  double deviation() const {
    if (count == 0) return 0;
    const double n = static_cast<double>(count), mean = sum / n;
    return std::sqrt(std::max(0.0, squares / n - mean * mean));
  }
};

// Which put comes next, and when.
class Schedule {
 public:
  // `per_second`: 0 for as many as possible.
  Schedule(int64_t puts, int per_second) : puts_(puts), per_second_(per_second), start_(base::SteadyNow()) {}

  // Waits until the next put is due. False after the last one.
  bool Next() {
    const int64_t number = next_.fetch_add(1, std::memory_order_relaxed);
    if (number >= puts_) return false;
    if (per_second_ > 0) {
      absl::SleepFor(start_ + absl::Seconds(static_cast<double>(number) / per_second_) - base::SteadyNow());
    }
    return true;
  }
  absl::Duration elapsed() const { return base::SteadyNow() - start_; }

 private:
  const int64_t puts_;
  const int per_second_;
  const absl::Time start_;
  std::atomic<int64_t> next_{0};
};

// What both commands have in common: flags, the load, and its removal.
class LoadCommand : public Command {
 public:
  void DefineFlags(FlagSet& flags) override {
    flags.String("load", &load_name_, "s, m, l or xl: how much to write, from how many connections");
    flags.String("prefix", &prefix_, "prefix of the keys; there must be none with it");
    flags.Bool("auto-compact", &auto_compact_, "compact the cluster at the end");
    flags.Bool("auto-defrag", &auto_defrag_, "defragment each endpoint at the end");
  }

 protected:
  explicit LoadCommand(std::string prefix) : prefix_(std::move(prefix)) {}

  Exit Begin(Session& session, const CheckLoad** load) {
    const auto* found = std::find_if(kLoads.begin(), kLoads.end(), [this](const CheckLoad& one) {
      return one.name == load_name_ || one.long_name == load_name_;
    });
    if (found == kLoads.end()) {
      return Fail(kExitBadFeature, base::StrCat("unknown load option ", load_name_));
    }
    *load = found;
    if (prefix_.empty())
      return Fail(kExitBadArgs, "--prefix must not be empty: its keys are deleted at the end");
    etcdserverpb::RangeRequest request;
    request.set_key(prefix_);
    request.set_range_end(base::PrefixRangeEnd(prefix_));
    request.set_limit(1);
    etcdserverpb::RangeResponse response;
    const Status status = session.client().Call(request, &response, Retry::kRead);
    if (!status.ok()) return FailedCall(status);
    if (response.kvs_size() == 0) return Success();
    return Fail(kExitInvalidInput,
                base::StrCat("prefix \"", prefix_, "\" has keys. Delete with `kvctl del --prefix -- ",
                             base::ShellWord(prefix_), "` first"));
  }

  // Puts random keys from `clients` threads.
  Results Write(Session& session, int clients, Schedule& schedule, size_t key_bytes, size_t value_bytes,
                Progress& progress) {
    base::Mutex mutex;
    Results all;
    constexpr int kMaxConnections = 50;  // each has threads of its own
    std::vector<std::unique_ptr<Client>> owned;
    std::vector<Client*> connections = {&session.client()};
    for (int i = 1; i < std::min(clients, kMaxConnections); ++i) {
      if (owned.emplace_back(Client::Create(session.options()).value_or(nullptr)))
        connections.push_back(owned.back().get());
    }
    std::vector<std::thread> threads;
    threads.reserve(static_cast<size_t>(clients));
    for (int i = 0; i < clients; ++i) {
      threads.emplace_back([&, i] {
        base::Random random(static_cast<uint64_t>(absl::ToUnixNanos(base::SteadyNow())) +
                            static_cast<uint64_t>(i));
        etcdserverpb::PutRequest request;
        request.set_value(std::string(value_bytes, '\0'));
        Results own;
        while (schedule.Next()) {
          std::string key = absl::StrFormat("%016x", random.Next());
          key.resize(key_bytes);
          request.set_key(prefix_ + key);
          etcdserverpb::PutResponse response;
          const absl::Time start = base::SteadyNow();
          const Status status = connections[static_cast<size_t>(i) % connections.size()]->Call(
              request, &response, Retry::kWrite);
          own.Add(status, absl::ToDoubleSeconds(base::SteadyNow() - start));
          base::MutexLock lock(mutex);
          progress.Advance(key_bytes + value_bytes);
        }
        base::MutexLock lock(mutex);
        all.Add(own);
      });
    }
    for (std::thread& thread : threads) thread.join();
    return all;
  }

  void CleanUp(Session& session) {
    etcdserverpb::DeleteRangeRequest request;
    request.set_key(prefix_);
    request.set_range_end(base::PrefixRangeEnd(prefix_));
    etcdserverpb::DeleteRangeResponse response;
    const std::vector<std::string>& endpoints = session.client().endpoints();
    const Status status = session.client().CallEndpoint(
        endpoints.front(), request, &response, std::max(kCleanupTimeout, session.options().command_timeout));
    if (!status.ok()) {
      session.out() << "FAIL: Cleanup failed during key deletion: ERROR(" << ErrorText(status) << ")\n";
      return;
    }
    if (auto_compact_) {
      etcdserverpb::CompactionRequest compaction;
      compaction.set_revision(response.header().revision());
      etcdserverpb::CompactionResponse done;
      const Status compacted = session.client().CallEndpoint(
          endpoints.front(), compaction, &done, std::max(kCleanupTimeout, session.options().command_timeout));
      session.out() << (compacted.ok() ? "Compacted with revision " : "FAIL: cannot compact revision ")
                    << compaction.revision() << "\n";
    }
    for (size_t i = 0; auto_defrag_ && i < endpoints.size(); ++i) {
      etcdserverpb::DefragmentResponse done;
      const Status defragmented =
          session.client().CallEndpoint(endpoints[i], etcdserverpb::DefragmentRequest(), &done,
                                        std::max(absl::Minutes(10), session.options().command_timeout));
      session.out() << (defragmented.ok() ? "Defragmented " : "FAIL: cannot defragment ") << endpoints[i]
                    << "\n";
    }
  }

  static bool ShowErrors(Session& session, const Results& results) {
    if (results.errors.empty()) return false;
    session.out() << "FAIL: too many errors\n";
    for (const auto& [text, times] : results.errors) {
      session.out() << "FAIL: ERROR(" << text << ") -> " << times << "\n";
    }
    return true;
  }

 private:
  std::string load_name_ = "s";
  std::string prefix_;
  bool auto_compact_ = false;
  bool auto_defrag_ = false;
};

class PerfCommand final : public LoadCommand {
 public:
  PerfCommand() : LoadCommand("/etcdctl-check-perf/") {}

  Exit Run(Session& session, const std::vector<std::string>&) override {
    const CheckLoad* load = nullptr;
    if (Exit exit = Begin(session, &load); !exit.ok()) return exit;
    const int64_t puts = load->writes_per_second * absl::ToInt64Seconds(kPerfTime);
    Results results;
    double throughput = 0;
    {
      Progress progress(session.terminal(), "writing",
                        static_cast<uint64_t>(puts) * (kPerfKeyBytes + kPerfValueBytes));
      Schedule schedule(puts, load->writes_per_second);
      results = Write(session, load->clients, schedule, kPerfKeyBytes, kPerfValueBytes, progress);
      throughput = static_cast<double>(results.count) / absl::ToDoubleSeconds(schedule.elapsed());
    }
    CleanUp(session);

    bool passed = !ShowErrors(session, results);
    const auto judge = [&](bool good, const std::string& pass, const std::string& fail,
                           const std::string& figure) {
      session.out() << (good ? "PASS: " + pass : fail) << figure << "\n";
      passed = passed && good;
    };
    judge(throughput > kLeastThroughput * load->writes_per_second, "Throughput is ",
          "FAIL: Throughput too low: ", absl::StrFormat("%d writes/s", static_cast<int64_t>(throughput) + 1));
    judge(results.slowest <= kSlowestSeconds, "Slowest request took ",
          "Slowest request took too long: ", absl::StrFormat("%fs", results.slowest));
    judge(results.deviation() <= kMostDeviationSeconds, "Stddev is ",
          "Stddev too high: ", absl::StrFormat("%fs", results.deviation()));
    session.out() << (passed ? "PASS" : "FAIL") << "\n";
    return passed ? Success() : Fail(kExitError, "");
  }
};

class DatascaleCommand final : public LoadCommand {
 public:
  DatascaleCommand() : LoadCommand("/etcdctl-check-datascale/") {}

  Exit Run(Session& session, const std::vector<std::string>&) override {
    const CheckLoad* load = nullptr;
    if (Exit exit = Begin(session, &load); !exit.ok()) return exit;
    const absl::StatusOr<double> before = ResidentBytes(session);
    if (!before.ok()) return Fail(kExitError, std::string(before.status().message()));
    session.out() << "Start data scale check for work load [" << load->keys << " key-value pairs, "
                  << kScaleKeyBytes + kScaleValueBytes << " bytes per key-value, " << load->clients
                  << " concurrent clients].\n";
    Results results;
    {
      Progress progress(session.terminal(), "writing",
                        static_cast<uint64_t>(load->keys) * (kScaleKeyBytes + kScaleValueBytes));
      Schedule schedule(load->keys, 0);
      results = Write(session, load->clients, schedule, kScaleKeyBytes, kScaleValueBytes, progress);
    }
    const absl::StatusOr<double> after = ResidentBytes(session);
    CleanUp(session);
    if (!after.ok()) return Fail(kExitError, std::string(after.status().message()));
    if (ShowErrors(session, results)) return Fail(kExitError, "");
    session.out() << absl::StrFormat("PASS: Approximate system memory used : %.2f MB.\n",
                                     (*after - *before) / (1 << 20));
    return Success();
  }

 private:
  // The memory of the first endpoint's process, from its metrics.
  static absl::StatusOr<double> ResidentBytes(Session& session) {
    constexpr std::string_view kName = "\nprocess_resident_memory_bytes ";
    const std::string& endpoint = session.client().endpoints().front();
    const absl::StatusOr<std::string> page = ReadPage(session.options(), endpoint, "/metrics");
    const size_t at = page.ok() ? page->find(kName) : std::string::npos;
    double bytes = 0;
    if (at != std::string::npos) {
      const std::string_view rest = std::string_view(*page).substr(at + kName.size());
      if (absl::SimpleAtod(base::ToAbsl(rest.substr(0, rest.find('\n'))), &bytes) && bytes > 0) return bytes;
    }
    return absl::UnavailableError(base::StrCat("cannot read process_resident_memory_bytes from /metrics of ",
                                               endpoint,
                                               page.ok() ? "" : base::StrCat(": ", page.status().message())));
  }
};

}  // namespace

std::vector<CommandEntry> CheckCommands() {
  return {
      {"check datascale", "", "measure the memory that keys take on the first endpoint",
       [] { return std::make_unique<DatascaleCommand>(); }},
      {"check perf", "", "write for a minute, and say whether the cluster is fast enough",
       [] { return std::make_unique<PerfCommand>(); }},
  };
}

}  // namespace kvd::ctl
