#include "undo/plan_writer.h"

#include <algorithm>
#include <iterator>
#include <map>
#include <set>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "absl/time/clock.h"
#include "absl/types/span.h"
#include "base/steady_time.h"
#include "base/strings.h"
#include "commands/limit_store.h"
#include "etcdserverpb/rpc.pb.h"

namespace kvd::ctl::undo {
namespace {

using etcdserverpb::Compare;
using etcdserverpb::TxnRequest;
using etcdserverpb::TxnResponse;
using Batch = absl::Span<Item* const>;

// For the default of --max-request-bytes.
constexpr size_t kMostBatchBytes = 1 << 20;
// For the framing of a transaction, and the header with the name of the user.
constexpr size_t kRequestSpareBytes = 1024;
// The debt of one transaction can hold up the next one for a minute.
constexpr absl::Duration kRepeatFor = absl::Seconds(65);
constexpr absl::Duration kRepeatAfter = absl::Milliseconds(100);
constexpr absl::Duration kPauseBeforeLateItems = absl::Seconds(1);

bool Says(const absl::Status& status, Error error) {
  return ErrorFromText(base::FromAbsl(status.message())) == error;
}

bool IsTooLarge(const absl::Status& status) {
  return Says(status, Error::kTooManyOps) || Says(status, Error::kRequestTooLarge);
}

size_t BytesOfItem(const Item& item) {
  return 2 * item.key.size() + std::max<size_t>(item.put.size, item.merged.size());
}

// Cuts the items that are written into transactions, and makes these smaller when a member refuses their size.
class Batches {
 public:
  enum class Purpose : uint8_t { kCheck, kWrite };

  Batches(Plan& plan, Purpose purpose) : purpose_(purpose) {
    for (Item& item : plan.items) {
      if (item.changes()) items_.push_back(&item);
    }
  }

  // Calls `send` until it has succeeded for all items. `on_too_large` gets an item that is refused alone.
  absl::Status SendAll(absl::FunctionRef<absl::Status(Batch)> send,
                       absl::FunctionRef<void(Item&)> on_too_large) {
    for (size_t done = 0; done < items_.size();) {
      const Batch batch = Next(done);
      absl::Status sent = send(batch);
      if (!sent.ok() && !IsTooLarge(sent)) return sent;
      if (!sent.ok() && batch.size() > 1) {
        Shrink(batch, sent);
        continue;
      }
      if (!sent.ok()) on_too_large(*batch.front());
      done += batch.size();
    }
    return absl::OkStatus();
  }

 private:
  // Ends with a whole family if it can. Deletions are not mixed with puts, which a limit may refuse.
  //
  // No two families in it have the same resource. The API server ends a watch that cannot keep up, even within a revision. Its
  // client goes on after the last revision that it has seen, and so never learns of the other objects of that revision.
  Batch Next(size_t begin) const {
    size_t end = begin + 1;
    size_t family = 0;
    std::map<std::string_view, size_t> family_of = {{items_[begin]->resource, family}};
    for (size_t bytes = BytesOfItem(*items_[begin]); end < items_.size() && end - begin < most_keys_; ++end) {
      bytes += BytesOfItem(*items_[end]);
      if (bytes > most_bytes_ || items_[end]->writes() != items_[begin]->writes()) break;
      if (items_[end]->is_late != items_[begin]->is_late) break;
      if (items_[end]->begins_family) ++family;
      if (purpose_ == Purpose::kCheck || items_[end]->resource.empty()) continue;
      if (family_of.try_emplace(items_[end]->resource, family).first->second != family) break;
    }
    size_t family_end = end;
    while (family_end > begin && family_end < items_.size() && !items_[family_end]->begins_family)
      --family_end;
    return Batch(items_).subspan(begin, (family_end > begin ? family_end : end) - begin);
  }

  void Shrink(Batch refused, const absl::Status& refusal) {
    if (Says(refusal, Error::kTooManyOps)) {
      most_keys_ = refused.size() / 2;
      return;
    }
    size_t bytes = 0;
    for (const Item* item : refused) bytes += BytesOfItem(*item);
    most_bytes_ = bytes / 2;
  }

  const Purpose purpose_;
  std::vector<Item*> items_;
  size_t most_keys_ = kMostBatchKeys;
  size_t most_bytes_ = kMostBatchBytes;
};

absl::Status SendTxn(Client& client, const TxnRequest& request, TxnResponse* response) {
  for (const absl::Time limit = base::SteadyNow() + kRepeatFor;;) {
    const Status sent = client.Transfer(request, response, Retry::kWrite);
    absl::Status status = StatusOfCall(sent);
    const bool may_pass = absl::IsUnavailable(status) || absl::IsDeadlineExceeded(status) ||
                          IsOverloaded(sent) || IsAboveRate(sent);
    if (!may_pass || base::SteadyNow() > limit) return status;
    absl::SleepFor(kRepeatAfter);
  }
}

// The revision of a missing key counts as 0.
void AddCompare(const std::string& key, Compare::CompareResult result, int64_t revision, TxnRequest& txn) {
  Compare& compare = *txn.add_compare();
  compare.set_key(key);
  compare.set_target(Compare::MOD);
  compare.set_result(result);
  compare.set_mod_revision(revision);
}

absl::Status AddPut(const Item& item, TxnRequest& txn) {
  absl::StatusOr<std::string> value = item.Value();
  if (!value.ok()) return value.status();
  etcdserverpb::PutRequest& put = *txn.add_success()->mutable_request_put();
  put.set_key(item.key);
  put.set_value(*std::move(value));
  put.set_lease(item.put.lease);
  return absl::OkStatus();
}

class BatchWriter {
 public:
  BatchWriter(const LiveCluster& cluster, const PlanOptions& options)
      : cluster_(cluster), options_(options) {}

  absl::Status Write(Batch batch) {
    while (true) {
      std::vector<Item*> items;
      std::copy_if(batch.begin(), batch.end(), std::back_inserter(items),
                   [](const Item* item) { return item->changes(); });
      if (items.empty()) return absl::OkStatus();
      absl::Status sent = options_.exact ? SendExactly(items) : Send(items);
      if (sent.ok()) NoteSiblings(items);
      if (!Says(sent, Error::kLeaseNotFound)) return sent;
      const absl::StatusOr<bool> found = DropLostLeases(items);
      if (!found.ok()) return found.status();
      if (!*found) return sent;
    }
  }

  // A client can miss each object that has shared a revision with an earlier one of its resource, see Batches::Next. So these get
  // one more revision each, with the same bytes. An object that has changed meanwhile has such a revision already.
  absl::Status RepeatSiblings() const {
    for (Item* item : siblings_) {
      TxnRequest request;
      AddCompare(item->key, Compare::EQUAL, item->revision_written, request);
      if (absl::Status added = AddPut(*item, request); !added.ok()) return added;
      TxnResponse response;
      if (absl::Status sent = SendTxn(cluster_.client(), request, &response); !sent.ok()) return sent;
      if (response.succeeded()) item->revision_written = response.header().revision();
    }
    return absl::OkStatus();
  }

 private:
  void NoteSiblings(const std::vector<Item*>& written) {
    std::set<std::string_view> resources;
    for (Item* item : written) {
      if (item->writes() && !item->resource.empty() && !resources.insert(item->resource).second)
        siblings_.push_back(item);
    }
  }

  absl::Status Send(const std::vector<Item*>& items) {
    // A single key is not nested, so that its request is as small as it can be. The compare still makes it
    // larger than a plain put.
    const bool nests = items.size() > 1;
    TxnRequest request;
    for (const Item* item : items) {
      TxnRequest& own = nests ? *request.add_success()->mutable_request_txn() : request;
      AddCompare(item->key, Compare::EQUAL, item->revision_now, own);
      if (absl::Status added = AddPut(*item, own); !added.ok()) return added;
    }
    TxnResponse response;
    if (absl::Status sent = SendTxn(cluster_.client(), request, &response); !sent.ok()) return sent;
    if (nests && static_cast<size_t>(response.responses_size()) != items.size()) {
      return absl::InternalError("the response to a transaction is not complete");
    }
    for (size_t i = 0; i < items.size(); ++i) {
      items[i]->revision_written = response.header().revision();
      if ((nests ? response.responses(static_cast<int>(i)).response_txn() : response).succeeded()) continue;
      if (absl::Status read = NoteConflict(*items[i]); !read.ok()) return read;
    }
    return absl::OkStatus();
  }

  absl::Status SendExactly(const std::vector<Item*>& items) {
    TxnRequest request;
    for (const Item* item : items) {
      if (!item->writes()) {
        request.add_success()->mutable_request_delete_range()->set_key(item->key);
      } else if (absl::Status added = AddPut(*item, request); !added.ok()) {
        return added;
      }
    }
    TxnResponse response;
    absl::Status sent = SendTxn(cluster_.client(), request, &response);
    for (Item* item : items) item->revision_written = response.header().revision();
    return sent;
  }

  // The key may have the wanted value, from an attempt whose response was lost.
  absl::Status NoteConflict(Item& item) const {
    const absl::StatusOr<std::string> value = item.Value();
    if (!value.ok()) return value.status();
    bool has_value = false;
    absl::Status read = cluster_.Read(Selection::Key(item.key), 0, [&](const Change& now) {
      has_value = now.value == *value && now.lease == item.put.lease;
    });
    if (!has_value) item.action = Action::kChangedMeanwhile;
    return read;
  }

  // For leases that have ended since the plan. False if there is none.
  absl::StatusOr<bool> DropLostLeases(const std::vector<Item*>& items) const {
    bool found = false;
    for (Item* item : items) {
      const absl::StatusOr<bool> exists =
          !item->writes() || item->put.lease == 0 ? true : cluster_.HasLease(item->put.lease);
      if (!exists.ok()) return exists.status();
      if (*exists) continue;
      found = true;
      DropLease(options_, *item);
    }
    return found;
  }

  const LiveCluster& cluster_;
  const PlanOptions& options_;
  std::vector<Item*> siblings_;
};

}  // namespace

// A member checks the permissions of both branches of a transaction. These puts are in one that is never taken.
absl::Status CheckPermissions(const LiveCluster& cluster, Plan& plan) {
  etcdserverpb::AuthStatusResponse auth;
  const Status asked = cluster.client().Call(etcdserverpb::AuthStatusRequest(), &auth, Retry::kRead);
  if (asked.ok() && !auth.enabled()) return absl::OkStatus();
  const auto send = [&](Batch batch) {
    TxnRequest request;
    AddCompare(batch.front()->key, Compare::LESS, 0, request);
    for (const Item* item : batch) {
      etcdserverpb::PutRequest& put = *request.add_success()->mutable_request_put();
      put.set_key(item->key);
      put.set_lease(item->put.lease);
    }
    TxnResponse response;
    return SendTxn(cluster.client(), request, &response);
  };
  absl::Status sent = Batches(plan, Batches::Purpose::kCheck).SendAll(send, [](Item&) {});
  if (!absl::IsPermissionDenied(sent)) return sent;
  return absl::PermissionDeniedError(base::StrCat(
      sent.message(),
      ": the user must be allowed to write all keys of the plan and of their leases; nothing was written"));
}

absl::Status CheckPermissions(const LiveCluster& cluster, const Selection& prefix) {
  TxnRequest request;
  AddCompare(prefix.key(), Compare::LESS, 0, request);
  etcdserverpb::DeleteRangeRequest& never = *request.add_success()->mutable_request_delete_range();
  never.set_key(prefix.key());
  never.set_range_end(prefix.range_end());
  TxnResponse response;
  absl::Status sent = SendTxn(cluster.client(), request, &response);
  if (!absl::IsPermissionDenied(sent)) return sent;
  return absl::PermissionDeniedError(base::StrCat(sent.message(), ": the user must be allowed to write ",
                                                  prefix.description(), "; nothing was written"));
}

absl::Status WritePlan(const LiveCluster& cluster, const PlanOptions& options, Plan& plan,
                       absl::FunctionRef<void(size_t keys, size_t bytes)> on_progress) {
  BatchWriter writer(cluster, options);
  bool has_paused = false;
  const auto send = [&](Batch batch) {
    if (batch.front()->is_late && !std::exchange(has_paused, true)) absl::SleepFor(kPauseBeforeLateItems);
    absl::Status written = writer.Write(batch);
    size_t bytes = 0;
    for (const Item* item : batch) bytes += item->put.size;
    if (written.ok()) on_progress(batch.size(), bytes);
    return written;
  };
  const absl::Status sent = Batches(plan, Batches::Purpose::kWrite).SendAll(send, [](Item& item) {
    item.action = Action::kTooLarge;
    item.note = base::StrCat("fits with --max-request-bytes=", BytesOfItem(item) + kRequestSpareBytes);
  });
  // Last, because the rest of a family that is too large for one transaction must follow at once.
  return sent.ok() ? writer.RepeatSiblings() : sent;
}

}  // namespace kvd::ctl::undo
