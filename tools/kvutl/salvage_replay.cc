#include "salvage_replay.h"

#include <algorithm>
#include <optional>

#include "absl/strings/escaping.h"
#include "base/key_interval.h"
#include "base/strings.h"
#include "etcdserverpb/rpc.pb.h"
#include "server/requests/log_entry.h"
#include "server/requests/request_view.h"

namespace kvd::utl {
namespace {

bool ComparesValueOf(const storage::TxnArgs& txn, std::string_view key) {
  const auto itself = [key](const storage::CompareArgs& compare) {
    return compare.target == storage::CompareTarget::kValue &&
           base::KeyInterval::FromRequest(compare.key, compare.range_end).Contains(key);
  };
  const auto nested = [key](const storage::TxnOp& op) {
    return op.txn() != nullptr && ComparesValueOf(*op.txn(), key);
  };
  return std::ranges::any_of(txn.compares, itself) || std::ranges::any_of(txn.success, nested) ||
         std::ranges::any_of(txn.failure, nested);
}

bool ComparesAValue(const raft::Entry& entry, const std::vector<std::string>& keys) {
  server::LogRequest logged;
  if (keys.empty() || entry.type != raft::EntryType::kNormal ||
      !server::DecodeLogEntry(entry.data.view(), &logged))
    return false;
  const server::RequestView request = server::RequestView::FromLog(logged.field, logged.request);
  return request.txn() != nullptr && std::ranges::any_of(keys, [&](const std::string& key) {
           return ComparesValueOf(*request.txn(), key);
         });
}

bool HasLostValue(const storage::Store& store, const std::string& key) {
  storage::OpResult read;
  store.Range({.key = key}, &read);
  etcdserverpb::RangeResponse response;
  return response.ParseFromString(read.body) && response.kvs_size() == 1 &&
         response.kvs(0).value() == storage::kLostValue;
}

}  // namespace

Replayed ReplayAfterSalvage(server::OfflineMachine& machine, const storage::Salvaged& salvaged,
                            std::vector<raft::Entry> entries) {
  const storage::Store& store = machine.store();
  std::vector<std::string> lost = salvaged.lost_values;
  std::vector<raft::Entry> waiting;
  const auto catch_up = [&] {
    if (!waiting.empty()) machine.Apply(std::exchange(waiting, {}));
    machine.Finish();
    std::erase_if(lost, [&store](const std::string& key) { return !HasLostValue(store, key); });
  };
  std::optional<int64_t> in_doubt;
  for (raft::Entry& entry : entries) {
    // A change of an unknown membership cannot be applied, and a restore names the members anew.
    if (salvaged.lacks_members && entry.type != raft::EntryType::kNormal) {
      entry.type = raft::EntryType::kNormal;
      entry.data = {};
    }
    if (!in_doubt && !entry.data.empty() && (salvaged.may_change_writes || ComparesAValue(entry, lost))) {
      catch_up();
      if (salvaged.may_change_writes || ComparesAValue(entry, lost)) in_doubt = store.current_revision() + 1;
    }
    waiting.push_back(std::move(entry));
  }
  catch_up();

  Replayed replayed{store.current_revision(), salvaged.losses};
  machine.Change([&](storage::ApplyBatch& batch) {
    for (const std::string& key : lost) {
      batch.DeleteRange({.key = key});
      replayed.losses.push_back(base::StrCat("the key \"", absl::CHexEscape(key), "\""));
    }
  });
  machine.Change([](storage::ApplyBatch& batch) { batch.Compact(batch.revision()); });
  if (in_doubt) {
    replayed.losses.push_back(base::StrCat("the true outcome of the writes from revision ", *in_doubt,
                                           " on, which may depend on damaged data. Any key that a client has "
                                           "tried to change since then may be wrong"));
  }
  return replayed;
}

}  // namespace kvd::utl
