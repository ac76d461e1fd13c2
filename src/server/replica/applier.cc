#include "server/replica/applier.h"

#include <algorithm>
#include <utility>

#include "absl/container/inlined_vector.h"
#include "absl/time/time.h"
#include "base/check.h"
#include "base/lent_thread.h"
#include "base/log.h"
#include "base/mutant.h"
#include "base/sites.h"
#include "common/formats/parse_request.h"
#include "etcdserverpb/etcdserver.pb.h"
#include "etcdserverpb/raft_internal.pb.h"
#include "etcdserverpb/rpc.pb.h"
#include "membershippb/membership.pb.h"
#include "raft/conf_change.h"
#include "raft/membership.h"
#include "server/disk/conf_state_codec.h"
#include "server/lease/lessor.h"
#include "server/membership/cluster.h"
#include "server/replica/batch_tables.h"
#include "server/replica/comparison_mark.h"
#include "server/replica/permission.h"
#include "server/replica/succession_row.h"
#include "server/requests/canonical_request.h"
#include "server/requests/kv_requests.h"
#include "server/requests/log_entry.h"
#include "storage/meta.h"
#include "storage/store.h"

namespace kvd::server {
namespace {

using storage::ApplyBatch;
using storage::OpResult;
using storage::Table;

// Entries in one batch, that is, in one write to the engine: enough to make its cost per entry small, and few
// enough to answer the first ones soon.
constexpr size_t kMaxBatchEntries = 4096;
constexpr size_t kMaxBatchBytes = 8 << 20;
// Entries whose keys are prefetched together.
constexpr size_t kPrefetchedEntries = 32;

// Between two lines about slow batches: a slow disk makes all of them slow.
constexpr base::Nanos kSlowReportInterval = std::chrono::seconds(1);

std::string DurationText(base::Nanos time) {
  return absl::FormatDuration(absl::Nanoseconds(time.count()));
}

// Whether the entry can change users or roles.
bool ChangesPermissions(std::string_view entry) {
  FieldReader fields(entry);
  while (fields.Next()) {
    if (AuthStore::Takes(fields.field())) return true;
  }
  return false;
}

// Tells the store which keys the first entries put.
void PrefetchPuts(const std::deque<raft::Entry>& entries, const ApplyBatch& batch) {
  const size_t count = std::min(entries.size(), kPrefetchedEntries);
  if (count < 2) return;
  for (size_t i = 0; i < count; ++i) __builtin_prefetch(entries[i].data.data());
  absl::InlinedVector<std::string_view, kPrefetchedEntries> keys;
  for (size_t i = 0; i < count; ++i) {
    LogRequest request;
    if (!DecodeLogEntry(entries[i].data.view(), &request) || request.field != RequestField::kPut) continue;
    storage::PutArgs put;
    ReadPut(request.request, &put, WireTypes::kAny);
    keys.push_back(put.key);
  }
  batch.Prefetch(keys);
}

}  // namespace

// The batch that is being applied, and the answers to send once it is committed.
class Applier::Batch {
 public:
  Batch(ApplyBatch apply, bool raised_no_space, bool raised_corrupt)
      : apply_(std::move(apply)), no_space_(raised_no_space), corrupt_(raised_corrupt) {}

  ApplyBatch& apply() { return apply_; }
  bool no_space() const { return no_space_; }
  bool corrupt() const { return corrupt_; }
  void SetAlarms(bool no_space, bool corrupt) {
    no_space_ = no_space;
    corrupt_ = corrupt;
  }

  // An entry begins, which was committed at this time.
  void BeginEntry(base::Nanos committed) {
    committed_ = committed;
    succeeded_ = true;
  }
  // The entry has ended.
  void CountEntry(RequestField field, const raft::Entry& entry) {
    const std::pair<RequestField, bool> kind(field, succeeded_);
    auto at = std::find_if(entries_.begin(), entries_.end(),
                           [&](const auto& known) { return known.first == kind; });
    if (at == entries_.end()) at = entries_.insert(at, {kind, 0});
    ++at->second;
    if (entry.data.size() > largest.size()) largest = entry.data;
  }
  // The result of the entry. As etcd counts them, a request for a compacted revision has not failed.
  void NoteError(Error error) {
    succeeded_ = succeeded_ && (error == Error::kOk || error == Error::kCompacted);
  }
  void NoteError(storage::StoreError error) { NoteError(ToError(error)); }
  const auto& entries() const { return entries_; }

  void Answer(uint64_t id, OpResult&& result) {
    NoteError(result.error);
    ApplyOutcome outcome;
    outcome.error = ToError(result.error);
    outcome.revision = result.revision;
    outcome.body = std::move(result.body);
    outcome.late_body = std::move(result.late_body);
    results.push_back({id, std::move(outcome), committed_});
  }
  void Answer(uint64_t id, Error error, std::string body = {}) {
    NoteError(error);
    ApplyOutcome outcome;
    outcome.error = error;
    outcome.revision = apply_.revision();
    outcome.body = std::move(body);
    results.push_back({id, std::move(outcome), committed_});
  }

  absl::InlinedVector<ProposalTable::Result, 4> results;
  base::SharedBytes largest;  // entry
  uint64_t mark = 0;          // of the last entry (comparison_mark.h), which ends the batch
  bool sets_version = false;

 private:
  ApplyBatch apply_;
  base::Nanos committed_{0};
  bool succeeded_ = true;
  absl::InlinedVector<std::pair<std::pair<RequestField, bool>, uint64_t>, 4>
      entries_;  // numbers by kind and result
  bool no_space_;
  bool corrupt_;
};

Applier::Applier(Parts parts, Hooks hooks)
    : parts_(parts), hooks_(std::move(hooks)), apply_role_(parts.executor), membership_(parts.membership) {
  raft::Normalize(&membership_);
  applied_index_ = raft::Index(parts_.store.applied().index);
  applied_term_ = raft::Term(parts_.store.applied().term);
}

Applier::~Applier() = default;

void Applier::OnCommitted(std::vector<raft::Entry> entries) {
  Schedule({std::move(entries), nullptr, Now()});
}

void Applier::OnSnapshot(std::shared_ptr<const raft::Snapshot> snapshot) {
  Schedule({{}, std::move(snapshot), {}});
}

void Applier::Schedule(Item item) {
  {
    base::MutexLock lock(mutex_);
    queued_.push_back(std::move(item));
    if (scheduled_) return;
    scheduled_ = true;
  }
  base::PostOrBorrow(parts_.executor, [this] { ApplyQueued(); });
}

void Applier::ApplyQueued() {
  apply_role_.AssertHeld();
  {
    base::MutexLock lock(mutex_);
    scheduled_ = false;
    std::move(queued_.begin(), queued_.end(), std::back_inserter(items_));
    queued_.clear();
  }
  while (!changing_conf_ && !failed_) {
    // Joins all entries up to the next snapshot.
    while (!items_.empty() && items_.front().snapshot == nullptr) {
      std::vector<raft::Entry>& entries = items_.front().entries;
      if (!entries.empty()) committed_.emplace_back(entries.back().index, items_.front().committed);
      std::move(entries.begin(), entries.end(), std::back_inserter(entries_));
      items_.pop_front();
    }
    if (!entries_.empty() && !held_ && !halted()) {
      if (!ApplyEntries(entries_)) return;
    } else if (!items_.empty()) {
      std::shared_ptr<const raft::Snapshot> snapshot = std::move(items_.front().snapshot);
      items_.pop_front();
      BeginSnapshot(snapshot);
    } else {
      return;
    }
  }
}

base::Nanos Applier::CommittedAt(raft::Index index) {
  while (!committed_.empty() && committed_.front().first < index) committed_.pop_front();
  return committed_.empty() ? base::Nanos(0) : committed_.front().second;
}

bool Applier::ApplyEntries(std::deque<raft::Entry>& entries) {
  const base::Nanos started = Now();
  Batch batch(parts_.store.BeginApply(), parts_.alarms.IsRaised(AlarmType::kNoSpace),
              parts_.alarms.IsRaised(AlarmType::kCorrupt));
  raft::Index index = applied_index();
  raft::Term term = applied_term();
  raft::Index before = index;
  size_t bytes = 0;
  size_t count = 0;
  std::optional<raft::Entry> conf_change;
  const size_t most = KVD_BUGGIFY("apply/one entry") ? 1 : kMaxBatchEntries;
  while (!entries.empty() && count < most && bytes < kMaxBatchBytes && batch.mark == 0) {
    // Reads are checked with new permissions at once. What was written before must be there by then.
    if (count > 0 && parts_.auth.enabled() && ChangesPermissions(entries.front().data.view())) break;
    if (count % kPrefetchedEntries == 0 && entries.front().index > index)
      PrefetchPuts(entries, batch.apply());
    raft::Entry entry = std::move(entries.front());
    entries.pop_front();
    if (KVD_MUTANT("applied_twice_after_restart") && entry.index == index && count == 0 &&
        !entry.data.empty() && entry.type == raft::EntryType::kNormal) {
      ApplyEntry(entry, batch);
    }
    // After a start the log is replayed from before the state machine's index.
    if (entry.index <= index) continue;
    KVD_CHECK(entry.index == index + 1, "committed entries come without a gap");
    if (entry.term != term) parts_.lessor.BeginTerm(entry.term);
    if (entry.type != raft::EntryType::kNormal) {
      conf_change = std::move(entry);
      break;
    }
    if (!entry.data.empty()) {
      batch.BeginEntry(CommittedAt(entry.index));
      ApplyEntry(entry, batch);
    }
    index = entry.index;
    term = entry.term;
    bytes += entry.data.size();
    ++count;
    if (batch.apply().spoiled()) break;
    if (index % kDigestStride == 0 && hooks_.on_stride) hooks_.on_stride(index);
    // A short entry can write a long record, with ignore_value.
    if (batch.apply().record_bytes() >= kMaxBatchBytes) break;
  }
  if (index != before) {
    const base::Nanos decided = Now();
    if (!batch.apply().Commit({index, term})) {
      Halt(conf_change ? conf_change->index : index);
      return true;
    }
    const base::Nanos written = Now();
    stats_.commits.Observe(written - decided);
    for (const auto& [kind, number] : batch.entries()) {
      stats_.entries.Observe(kind.first, kind.second, written - started, number);
    }
    if (batch.mark != 0 && hooks_.on_mark) hooks_.on_mark(batch.mark);
    Publish(index, term, bytes);
    if (batch.sets_version) hooks_.on_membership();  // a new member may need a snapshot now (replay_check.h)
    parts_.proposals.CompleteAll(batch.results, written);
    OnAnswered();
    if (written - started > parts_.settings.warning_apply_duration && !batch.entries().empty())
      ReportSlow(batch, started, decided, written);
  }
  if (conf_change) {
    ApplyConfChange(*conf_change);
    return false;
  }
  return true;
}

// As etcd reports a slow request. Here all requests of a batch are slow together, so the line names the largest.
void Applier::ReportSlow(const Batch& batch, base::Nanos started, base::Nanos decided, base::Nanos written) {
  stats_.slow_batches.Add();
  if (written < next_slow_report_) return;
  next_slow_report_ = written + kSlowReportInterval;
  const uint64_t unreported =
      stats_.slow_batches.value() - 1 - std::exchange(slow_reported_, stats_.slow_batches.value());
  uint64_t requests = 0;
  for (const auto& [kind, number] : batch.entries()) requests += number;
  LogRequest request;
  const bool known = DecodeLogEntry(batch.largest.view(), &request);
  KVD_LOG(kWarn, "apply request took too long", {"took", DurationText(written - started)},
          {"expected-duration", DurationText(parts_.settings.warning_apply_duration)}, {"prefix", ""},
          {"request", known ? DescribeRequest(request.field, request.request) : ""},
          {"requests-together", requests}, {"executing", DurationText(decided - started)},
          {"writing", DurationText(written - decided)}, {"earlier-unreported", unreported});
}

void Applier::Publish(raft::Index index, raft::Term term, size_t bytes) {
  const bool is_new_term = applied_term_.exchange(term, std::memory_order_acq_rel) != term;
  applied_index_.store(index, std::memory_order_release);
  hooks_.on_applied({index, term, is_new_term, bytes});
}

void Applier::OnAnswered() {
  const raft::Term term = applied_term();
  if (std::exchange(answered_term_, term) != term && hooks_.on_earlier_terms_over)
    hooks_.on_earlier_terms_over(term);
}

void Applier::ApplyEntry(const raft::Entry& entry, Batch& batch) {
  LogRequest request;
  if (!DecodeLogEntry(entry.data.view(), &request)) {
    // Before 3.0 entries had another form. No cluster that kvd can join has such entries.
    KVD_LOG(kError, "skipped a log entry that is not a request", {"index", entry.index},
            {"term", entry.term});
    return;
  }
  // Without a check of the permission: members that differ may have different users.
  if (request.field == RequestField::kAlarm) batch.mark = MarkOfRequest(request.request);
  if (request.field == RequestField::kAuthenticate) {
    ApplyAuthenticate(request.request, entry.index, request.id, batch);
  } else {
    const int64_t before = batch.apply().revision();
    ApplyRequest(RequestView::FromLog(request.field, request.request), request.caller, request.id, batch);
    const int64_t revision = batch.apply().revision();
    if (revision != before && !request.caller.user.empty() && hooks_.on_user_write) {
      hooks_.on_user_write(request.caller.user, revision);
    }
  }
  if ((request.field == RequestField::kV2Request || request.field == RequestField::kClusterVersionSet ||
       request.field == RequestField::kClusterMemberAttrSet) &&
      hooks_.on_v2_entry) {
    hooks_.on_v2_entry(entry);
  }
  batch.CountEntry(request.field, entry);
}

void Applier::ApplyRequest(const RequestView& request, const Caller& caller, uint64_t id, Batch& batch) {
  if (Error error = CheckPermission(parts_.auth, parts_.lessor, caller, request); error != Error::kOk) {
    return batch.Answer(id, error);
  }
  if (request.result() != Decoded::kOk) return batch.Answer(id, Error::kInternal);
  const auto field = static_cast<uint32_t>(request.field());
  const std::string_view body = request.bytes();
  switch (request.field()) {
    case RequestField::kPut:
      return ApplyPut(*request.put(), id, batch);
    case RequestField::kDeleteRange:
      return ApplyDelete(*request.delete_range(), id, batch);
    case RequestField::kTxn:
      return ApplyTxn(*request.txn(), id, batch);
    case RequestField::kCompaction:
      return ApplyCompaction(body, id, batch);
    case RequestField::kLeaseGrant:
      return ApplyLeaseGrant(body, id, batch);
    case RequestField::kLeaseRevoke:
      return ApplyLeaseRevoke(body, id, batch);
    case RequestField::kLeaseCheckpoint:
      return ApplyLeaseCheckpoint(body, id, batch);
    case RequestField::kAlarm:
      return ApplyAlarm(body, id, batch);
    case RequestField::kClusterVersionSet:
    case RequestField::kClusterMemberAttrSet:
    case RequestField::kDowngradeInfoSet:
      return ApplyMembership(field, body, id, batch);
    case RequestField::kV2Request:
      ApplyV2(body, batch);
      return batch.Answer(id, Error::kOk);
    case RequestField::kNoRequest:
      return batch.Answer(id, Error::kOk);
    default:
      break;
  }
  if (AuthStore::Takes(field)) return ApplyAuth(field, body, id, batch);
  KVD_LOG(kWarn, "passed over a request that this version does not know", {"field", field});
  batch.Answer(id, Error::kOk);
}

bool Applier::InForce(ApplyLevel level) const {
  const int number = static_cast<int>(level);
  return number <= parts_.apply_level && parts_.lessor.Exists(LeaseOfApplyLevel(number));
}

void Applier::ApplyPut(const storage::PutArgs& put, uint64_t id, Batch& batch) {
  if (batch.corrupt()) return batch.Answer(id, Error::kCorrupt);
  if (batch.no_space()) return batch.Answer(id, Error::kNoSpace);
  bool ours = IsOurs(id);
  OpResult result = batch.apply().Put(put, ours ? ApplyBatch::Answer::kFull : ApplyBatch::Answer::kNone);
  if (!ours) return batch.NoteError(result.error);
  batch.Answer(id, std::move(result));
}

void Applier::ApplyDelete(const storage::DeleteRangeArgs& args, uint64_t id, Batch& batch) {
  if (batch.corrupt()) return batch.Answer(id, Error::kCorrupt);
  bool ours = IsOurs(id);
  OpResult result =
      batch.apply().DeleteRange(args, ours ? ApplyBatch::Answer::kFull : ApplyBatch::Answer::kNone);
  if (ours) batch.Answer(id, std::move(result));
}

void Applier::ApplyTxn(const storage::TxnArgs& txn, uint64_t id, Batch& batch) {
  if (batch.corrupt()) return batch.Answer(id, Error::kCorrupt);
  if (batch.no_space() && HasPut(txn)) return batch.Answer(id, Error::kNoSpace);
  bool ours = IsOurs(id);
  OpResult result = batch.apply().Txn(txn, ours ? ApplyBatch::Answer::kFull : ApplyBatch::Answer::kNone);
  if (!ours) return batch.NoteError(result.error);
  batch.Answer(id, std::move(result));
}

void Applier::ApplyCompaction(std::string_view body, uint64_t id, Batch& batch) {
  etcdserverpb::CompactionRequest request;
  if (!ParseRequest(body, &request)) return batch.Answer(id, Error::kInternal);
  if (batch.corrupt()) return batch.Answer(id, Error::kCorrupt);
  if (!request.physical() || !IsOurs(id)) {
    return batch.Answer(id, batch.apply().Compact(request.revision()));
  }
  // The proposer asked to wait for the space: it is answered by the sweep, through a table that outlives it.
  int64_t revision = batch.apply().revision();
  OpResult result = batch.apply().Compact(request.revision(), [this, id, revision] {
    ApplyOutcome outcome;
    outcome.revision = revision;
    parts_.proposals.Complete(id, std::move(outcome));
  });
  if (!result.ok()) return batch.Answer(id, std::move(result));
  parts_.proposals.SetApplied(id);
}

void Applier::ApplyLeaseGrant(std::string_view body, uint64_t id, Batch& batch) {
  etcdserverpb::LeaseGrantRequest request;
  if (!ParseRequest(body, &request)) return batch.Answer(id, Error::kInternal);
  if (batch.corrupt()) return batch.Answer(id, Error::kCorrupt);
  if (batch.no_space()) return batch.Answer(id, Error::kNoSpace);
  ErrorOr<LeaseRecord> record = parts_.lessor.Grant(request.id(), request.ttl());
  if (!record.ok()) return batch.Answer(id, record.error());
  batch.apply().PutTable(Table::kLease, EncodeLeaseKey(record->id), EncodeLeaseRecord(*record));
  std::string answer;
  AppendInt64Field(answer, 2, record->id);
  AppendInt64Field(answer, 3, record->ttl_s);
  batch.Answer(id, Error::kOk, std::move(answer));
}

void Applier::ApplyLeaseRevoke(std::string_view body, uint64_t id, Batch& batch) {
  etcdserverpb::LeaseRevokeRequest request;
  if (!ParseRequest(body, &request)) return batch.Answer(id, Error::kInternal);
  if (batch.corrupt()) return batch.Answer(id, Error::kCorrupt);
  ErrorOr<std::vector<std::string>> keys = parts_.lessor.Revoke(request.id());
  if (!keys.ok()) return batch.Answer(id, keys.error());
  batch.apply().DeleteKeys(*keys);
  batch.apply().DeleteTable(Table::kLease, EncodeLeaseKey(request.id()));
  batch.Answer(id, Error::kOk);
}

void Applier::ApplyLeaseCheckpoint(std::string_view body, uint64_t id, Batch& batch) {
  const std::optional<LeaseEntry> entry = DecodeLeaseEntry(body);
  if (!entry) return batch.Answer(id, Error::kInternal);
  const Lessor::Changes changes = parts_.lessor.Apply(*entry);
  for (const LeaseRecord& record : changes.records)
    batch.apply().PutTable(Table::kLease, EncodeLeaseKey(record.id), EncodeLeaseRecord(record));
  if (changes.clock)
    batch.apply().PutTable(Table::kMeta, storage::kLeaseClockKey, EncodeLeaseClock(*changes.clock));
  batch.Answer(id, Error::kOk);
}

void Applier::ApplyAlarm(std::string_view body, uint64_t id, Batch& batch) {
  etcdserverpb::AlarmRequest request;
  if (!ParseRequest(body, &request)) return batch.Answer(id, Error::kInternal);
  Alarms::Alarm alarm{request.memberid(), static_cast<AlarmType>(request.alarm())};
  std::vector<Alarms::Alarm> answer;
  switch (request.action()) {
    case etcdserverpb::AlarmRequest::ACTIVATE:
      // An entry of an older member may name an unknown type; etcd's members stop at one.
      if (!HasEffect(alarm.type)) break;
      if (parts_.alarms.Raise(alarm)) {
        KVD_LOG(kWarn, "alarm raised", {"alarm", AlarmName(alarm.type)}, {"from", base::HexId(alarm.member)});
        batch.apply().PutTable(Table::kAlarm, Alarms::Encode(alarm), "");
      }
      answer.push_back(alarm);
      break;
    case etcdserverpb::AlarmRequest::DEACTIVATE:
      if (parts_.alarms.Clear(alarm)) {
        KVD_LOG(kWarn, "alarm disarmed", {"alarm", AlarmName(alarm.type)},
                {"from", base::HexId(alarm.member)});
        batch.apply().DeleteTable(Table::kAlarm, Alarms::Encode(alarm));
        answer.push_back(alarm);
      }
      break;
    default:
      answer = parts_.alarms.List(alarm.type);
      break;
  }
  batch.SetAlarms(parts_.alarms.IsRaised(AlarmType::kNoSpace), parts_.alarms.IsRaised(AlarmType::kCorrupt));
  std::string encoded;
  for (const Alarms::Alarm& a : answer) AppendBytesField(encoded, 2, Alarms::Encode(a));
  batch.Answer(id, Error::kOk, std::move(encoded));
}

void Applier::ApplyAuth(uint32_t field, std::string_view body, uint64_t id, Batch& batch) {
  const bool was_enabled = parts_.auth.enabled();
  BatchAuthTables tables(batch.apply());
  const bool limit_names = InForce(ApplyLevel::kLimitedNames);
  ErrorOr<std::string> answer = parts_.auth.Apply(field, body, tables, limit_names);
  if (!answer.ok() && answer.error() == Error::kInternal) {
    // It could not be parsed: see parse_request.h.
    std::string buffer;
    if (auto known =
            CanonicalRequest(RequestView::FromLog(static_cast<RequestField>(field), body), &buffer)) {
      answer = parts_.auth.Apply(field, *known, tables, limit_names);
    }
  }
  if (parts_.auth.enabled() != was_enabled) {
    KVD_LOG(kInfo, was_enabled ? "disabled authentication" : "enabled authentication");
  }
  if (!answer.ok()) return batch.Answer(id, answer.error());
  batch.Answer(id, Error::kOk, *std::move(answer));
}

// A login. The member that proposed it has checked the password. A restart ends all tokens, so those of old
// entries, whose time may be long over, do not come back.
void Applier::ApplyAuthenticate(std::string_view body, raft::Index index, uint64_t id, Batch& batch) {
  etcdserverpb::InternalAuthenticateRequest request;
  if (!ParseRequest(body, &request)) return batch.Answer(id, Error::kInternal);
  const std::string_view prefix = index > parts_.log_at_start ? request.simple_token() : std::string_view();
  ErrorOr<std::string> token = parts_.auth.Authenticate(request.name(), prefix, static_cast<uint64_t>(index),
                                                        parts_.executor.clock().Monotonic());
  if (!token.ok()) return batch.Answer(id, token.error());
  etcdserverpb::AuthenticateResponse response;
  response.set_token(*std::move(token));
  batch.Answer(id, Error::kOk, response.SerializeAsString());
}

void Applier::ApplyMembership(uint32_t field, std::string_view body, uint64_t id, Batch& batch) {
  BatchMemberStore store(batch.apply());
  Error error = Error::kOk;
  switch (static_cast<RequestField>(field)) {
    case RequestField::kClusterVersionSet: {
      membershippb::ClusterVersionSetRequest request;
      absl::StatusOr<Version> version = ParseRequest(body, &request)
                                            ? ParseVersion(request.ver())
                                            : absl::InvalidArgumentError("not a request");
      if (!version.ok()) {
        error = Error::kInternal;
        break;
      }
      KVD_LOG(kInfo, "set cluster version", {"cluster-version", version->ToString()});
      parts_.cluster.SetVersion(*version, store);
      batch.sets_version = true;
      break;
    }
    case RequestField::kClusterMemberAttrSet: {
      membershippb::ClusterMemberAttrSetRequest request;
      if (!ParseRequest(body, &request)) {
        error = Error::kInternal;
        break;
      }
      MemberAttributes attributes;
      attributes.name = request.member_attributes().name();
      const auto& urls = request.member_attributes().client_urls();
      attributes.client_urls.assign(urls.begin(), urls.end());
      // Members of etcd 3.6 do not check that the texts are UTF-8. The stored form holds nothing else. So
      // this makes them what they will be after a restart.
      absl::StatusOr<MemberAttributes> stored = MemberAttributesFromJson(MemberAttributesToJson(attributes));
      if (stored.ok()) attributes = *std::move(stored);
      Error unknown = parts_.cluster.SetAttributes(request.member_id(), attributes, store);
      if (unknown != Error::kOk)
        KVD_LOG(kWarn, "attributes of an unknown member", {"error", ErrorText(unknown)});
      break;
    }
    default: {
      membershippb::DowngradeInfoSetRequest request;
      if (!ParseRequest(body, &request)) {
        error = Error::kInternal;
        break;
      }
      parts_.cluster.SetDowngrade({request.enabled(), request.ver()}, store);
      break;
    }
  }
  batch.Answer(id, error);
}

// What members of 3.5 and older replicate through the store of the v2 API: their attributes and the cluster
// version. Other requests were for keys of that API, which kvd does not have.
void Applier::ApplyV2(std::string_view body, Batch& batch) {
  etcdserverpb::Request request;
  if (!ParseRequest(body, &request) || request.method() != "PUT") return;
  BatchMemberStore store(batch.apply());
  if (request.path() == "/0/version") {
    if (absl::StatusOr<Version> version = ParseVersion(request.val()); version.ok()) {
      parts_.cluster.SetVersion(*version, store);
    }
    return;
  }
  absl::StatusOr<uint64_t> member = MemberIdFromAttributesKey(request.path());
  absl::StatusOr<MemberAttributes> attributes = MemberAttributesFromJson(request.val());
  if (!member.ok() || !attributes.ok()) return;
  Error unknown = parts_.cluster.SetAttributes(*member, *attributes, store);
  if (unknown != Error::kOk) KVD_LOG(kWarn, "attributes of an unknown member", {"error", ErrorText(unknown)});
}

// The core switches to the new membership on the consensus executor. Later entries wait until that is done.
//
// Whether a change takes effect depends only on the log, so all members agree. A change that cannot be read,
// or that is impossible because it would leave no voter, has no effect. (Members of etcd and of older
// versions stop at such an entry. A member that stopped here would stop again at every start.)
void Applier::ApplyConfChange(const raft::Entry& entry) {
  changing_conf_ = true;
  raft::ConfChange change;
  std::optional<raft::ConfChangeV2> v2;
  Error refused = Error::kOk;
  if (entry.type == raft::EntryType::kConfChange) {
    if (std::optional<raft::ConfChange> decoded = raft::DecodeConfChange(entry.data.view())) {
      change = std::move(*decoded);
      refused = parts_.cluster.CheckChange(static_cast<ChangeType>(change.type), change.node, change.context);
      if (refused != Error::kOk) change.node = raft::kNoNode;
      v2 = raft::AsV2(change);
    }
  } else {
    v2 = raft::DecodeConfChangeV2(entry.data.view());
  }
  if (!v2) {
    KVD_LOG(kError, "ignored a configuration change in the log that cannot be read", {"index", entry.index},
            {"term", entry.term});
    v2 = raft::AsV2(change);  // of no node
  }
  absl::StatusOr<raft::ConfState> next = raft::Change(membership_, *v2);
  const bool possible = next.ok();
  if (possible) {
    membership_ = *std::move(next);
  } else {
    KVD_LOG(kError, "ignored an impossible configuration change in the log", {"index", entry.index},
            {"node", base::HexId(change.node)}, {"error", next.status()});
    refused = Error::kMemberNotEnoughStarted;
  }
  hooks_.set_membership(entry.index, membership_, [this, entry, change, refused, possible] {
    parts_.executor.Post([this, entry, change, refused, possible] {
      apply_role_.AssertHeld();
      FinishConfChange(entry, change, refused, possible);
    });
  });
}

void Applier::FinishConfChange(const raft::Entry& entry, const raft::ConfChange& change, Error refused,
                               bool possible) {
  storage::ApplyBatch batch = parts_.store.BeginApply();
  BatchMemberStore members(batch);
  bool changes = refused == Error::kOk && change.node != raft::kNoNode;
  if (changes) {
    const std::shared_ptr<const ClusterView> before = parts_.cluster.View();
    if (const Member* const member = before->Find(change.node);
        member != nullptr && change.type == raft::ConfChangeType::kRemoveNode)
      ForgetRemoved(member->peer_urls, parts_.store, batch);
    Error error =
        parts_.cluster.Apply(static_cast<ChangeType>(change.type), change.node, change.context, members);
    KVD_CHECK(error == Error::kOk, "an allowed configuration change can be applied");
  }
  if (possible) batch.SetConfState(ConfStateToJson(membership_));
  changing_conf_ = false;
  if (!batch.Commit({entry.index, entry.term})) {
    Halt(entry.index);
    return ApplyQueued();
  }
  conf_changed_at_.store(entry.index, std::memory_order_release);
  Publish(entry.index, entry.term, entry.data.size());
  if (changes) {
    if (hooks_.on_v2_entry) hooks_.on_v2_entry(entry);
    hooks_.on_membership();
    if (change.type == raft::ConfChangeType::kRemoveNode && change.node == parts_.member_id)
      hooks_.on_removed();
  }
  ApplyOutcome outcome;
  outcome.error = refused;
  outcome.revision = parts_.store.current_revision();
  parts_.proposals.Complete(change.id, std::move(outcome));
  OnAnswered();
  ApplyQueued();
}

void Applier::Hold(bool hold) {
  if (held_.exchange(hold) && !hold) Schedule({});
}

void Applier::Halt(raft::Index taken) {
  KVD_LOG(kError, "the database cannot apply the log any more", {"index", taken},
          {"damage", parts_.store.damage()});
  KVD_CHECK(hooks_.on_halt != nullptr, "only a member can go on without its database");
  halted_at_ = taken;
  halted_ = true;
  hooks_.on_halt();
}

// The core has not seen a snapshot of RaftDriver::ReplaceState, which may skip changes of the membership.
void Applier::BeginSnapshot(const std::shared_ptr<const raft::Snapshot>& snapshot) {
  if (snapshot->meta.index <= applied_index() || snapshot->meta.index < halted_at_) return;
  raft::ConfState members = snapshot->meta.conf_state;
  raft::Normalize(&members);
  if (std::exchange(membership_, members) == members) return InstallSnapshot(*snapshot);
  changing_conf_ = true;
  hooks_.set_membership(snapshot->meta.index, membership_, [this, snapshot] {
    parts_.executor.Post([this, snapshot] {
      apply_role_.AssertHeld();
      changing_conf_ = false;
      InstallSnapshot(*snapshot);
      ApplyQueued();
    });
  });
}

void Applier::InstallSnapshot(const raft::Snapshot& snapshot) {
  if (!KVD_MUTANT("repeated_after_snapshot")) parts_.proposals.ForgetKept();
  if (!hooks_.install_snapshot(snapshot)) {
    failed_ = true;
    halted_ = true;
    return;
  }
  halted_ = false;
  conf_changed_at_.store(snapshot.meta.index, std::memory_order_release);
  Publish(snapshot.meta.index, snapshot.meta.term, 0);
  OnAnswered();
  hooks_.on_membership();
}

}  // namespace kvd::server
