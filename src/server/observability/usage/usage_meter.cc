#include "server/observability/usage/usage_meter.h"

#include <algorithm>
#include <chrono>
#include <utility>

#include "base/protobuf_wire.h"
#include "net/call_observer.h"
#include "net/method_table.h"
#include "server/gate/gate.h"
#include "server/observability/audit/request_facts.h"
#include "server/observability/usage/key_parts.h"

namespace kvd::server {
namespace {

using base::BytesOf;

constexpr base::Nanos kWindow = std::chrono::seconds(5);
constexpr size_t kClients = 256;
constexpr size_t kPrefixes = 256;  // with the same number of parts
// The member records up to about this many calls a second.
constexpr double kRecordedPerSecond = 2000;
constexpr uint64_t kCalibration = 256;  // records between two looks at how many there are
constexpr double kLongestInterval = 4096;
// A call with more bytes is always recorded.
constexpr size_t kManyBytes = size_t{64} << 10;
// Between the user and the address in the name of a client. Neither has it.
constexpr char kSeparator = '\0';

// What two texts begin with.
std::string_view Common(std::string_view a, std::string_view b) {
  const auto end = std::mismatch(a.begin(), a.end(), b.begin(), b.end()).first;
  return a.substr(0, static_cast<size_t>(end - a.begin()));
}

// Keys in nested transactions do not count.
std::optional<std::string_view> FirstKey(const storage::TxnArgs& txn) {
  if (!txn.compares.empty()) return txn.compares.front().key;
  for (const bool success : {true, false}) {
    for (const storage::TxnOp& op : txn.branch(success)) {
      if (op.range() != nullptr) return op.range()->key;
      if (op.put() != nullptr) return op.put()->key;
      if (op.delete_range() != nullptr) return op.delete_range()->key;
    }
  }
  return std::nullopt;
}

// All names of both tables.
HeavyHitters Merged(const HeavyHitters& a, const HeavyHitters& b) {
  HeavyHitters all(a.entries().size() + b.entries().size());
  for (const HeavyHitters* table : {&a, &b}) {
    for (const HeavyHitters::Entry& entry : table->entries()) all.Add(entry.name, entry.load);
  }
  return all;
}

Load LoadOf(const net::FinishedCall& call, bool writes) {
  return {writes ? 0.0 : 1.0, writes ? 1.0 : 0.0, static_cast<double>(call.request.size()),
          static_cast<double>(call.response_bytes)};
}

}  // namespace

std::optional<std::string_view> PrefixOf(ObservedRequest& request, std::string* buffer) {
  if (const DecodedTxn* txn = request.Txn()) return FirstKey(txn->args);
  constexpr std::string_view kService = "/etcdserverpb.KV/";
  std::string_view method = request.method().name;
  if (!method.starts_with(kService)) return std::nullopt;
  method.remove_prefix(kService.size());
  if (method == "Compact") return std::nullopt;
  const std::string_view key = BytesOf(request.bytes(), 1);
  const std::string_view range_end = method == "Put" ? std::string_view() : BytesOf(request.bytes(), 2);
  if (range_end.empty()) return key;
  // The keys that begin with "a/" end before "a0": its last byte is that of "a/" plus one.
  *buffer = range_end;
  --buffer->back();
  return Common(key, *buffer);
}

UsageMeter::Window::Window() : clients(kClients), prefixes(kMaxParts + 1, HeavyHitters(kPrefixes)) {}

uint32_t UsageMeter::Sample(size_t bytes) const {
  if (bytes >= kManyBytes) return 1;
  // The distance to the next recorded call is random. Otherwise a client that repeats a pattern of calls could be
  // recorded always at the same place of the pattern.
  struct Countdown {
    uint64_t left = 1;
    uint32_t stands_for = 1;
    uint64_t random = 1;
  };
  thread_local Countdown countdown;
  if (--countdown.left > 0) return 0;
  const uint32_t result = countdown.stands_for;
  countdown.random = countdown.random * 6364136223846793005 + 1442695040888963407;  // Knuth's MMIX
  countdown.stands_for = interval_.load(std::memory_order_relaxed);
  countdown.left = 1 + (countdown.random >> 33) % (2 * uint64_t{countdown.stands_for} - 1);
  return result;
}

void UsageMeter::Add(const net::FinishedCall& call) {
  if (call.method.kind == net::GrpcMethod::Kind::kBidi) return;
  const uint32_t stands_for = Sample(call.request.size() + call.response_bytes);
  if (stands_for == 0) return;
  const ApiMethod* method = FindApiMethod(call.method.name);
  if (method == nullptr)
    return Record(ClientOf(call.context), std::nullopt, LoadOf(call, false) * stands_for);
  ObservedRequest request(*method, call.request);
  std::string buffer;
  Record(ClientOf(call.context), PrefixOf(request, &buffer), LoadOf(call, request.IsWrite()) * stands_for);
}

std::string UsageMeter::ClientOf(const net::CallContext& call) const {
  std::string name = gate_.CallerOf(call).user;
  if (name.empty()) name = call.certificate_name();
  name.push_back(kSeparator);
  name.append(net::HostOfPeer(call.peer()));
  return name;
}

UsageMeter::Client UsageMeter::ClientNamed(std::string_view name) {
  const size_t separator = name.rfind(kSeparator);
  return {std::string(name.substr(0, separator)), std::string(name.substr(separator + 1)), {}};
}

void UsageMeter::AddSent(std::string_view client, size_t bytes) {
  const uint32_t stands_for = Sample(bytes);
  if (stands_for == 0) return;
  Record(client, std::nullopt, Load{.sent_bytes = static_cast<double>(bytes)} * stands_for);
}

void UsageMeter::Record(std::string_view client, std::optional<std::string_view> prefix, const Load& load) {
  base::MutexLock lock(mutex_);
  ++recorded_;
  Advance();
  present_.total += load;
  present_.clients.Add(client, load);
  if (!prefix) return;
  size_t parts = 0;
  for (size_t end = 0; parts < kMaxParts;) {
    end = EndOfPart(*prefix, end);
    if (end > kMaxPrefixBytes) break;
    present_.prefixes[++parts].Add(prefix->substr(0, end), load);
  }
  if (parts == 0) present_.prefixes[0].Add("", load);
}

void UsageMeter::Advance() {
  const base::Nanos now = clock_.Monotonic();
  if (recorded_ >= kCalibration || now - counted_from_ >= kWindow) {
    const double seconds = std::max(std::chrono::duration<double>(now - counted_from_).count(), 1e-6);
    const double due = interval_.load(std::memory_order_relaxed) * static_cast<double>(recorded_) / seconds /
                       kRecordedPerSecond;
    interval_.store(static_cast<uint32_t>(std::clamp(due, 1.0, kLongestInterval)), std::memory_order_relaxed);
    recorded_ = 0;
    counted_from_ = now;
  }
  if (now - present_.begun < kWindow) return;
  const bool is_recent = now - present_.begun < 2 * kWindow;
  before_ = is_recent ? std::exchange(present_, Window()) : Window();
  if (!is_recent) {
    present_ = Window();
    before_.begun = now;
  }
  present_.begun = now;
}

UsageMeter::Report UsageMeter::Read() {
  base::MutexLock lock(mutex_);
  Advance();
  Report report;
  report.seconds = std::chrono::duration<double>(clock_.Monotonic() - before_.begun).count();
  const double per_second = 1 / std::max(report.seconds, 1.0);
  report.total = before_.total;
  report.total += present_.total;
  report.total = report.total * per_second;
  const HeavyHitters clients = Merged(before_.clients, present_.clients);
  for (const HeavyHitters::Entry& entry : clients.entries()) {
    report.clients.emplace_back(ClientNamed(entry.name)).load = entry.load * per_second;
  }
  for (size_t parts = 0; parts <= kMaxParts; ++parts) {
    const HeavyHitters prefixes = Merged(before_.prefixes[parts], present_.prefixes[parts]);
    for (const HeavyHitters::Entry& entry : prefixes.entries()) {
      report.prefixes.push_back({entry.name, parts, entry.load * per_second});
    }
  }
  return report;
}

}  // namespace kvd::server
