// ApplyBatch, the public form of the writer.
#include <utility>

#include "base/check.h"
#include "base/protobuf_wire.h"
#include "storage/reading/range_reader.h"
#include "storage/writing/writer.h"

namespace kvd::storage {
namespace {

void CheckForeign(Table table) {
  KVD_CHECK(table != Table::kRevision && table != Table::kLatest && table != Table::kLarge,
            "only the store writes these tables");
}

}  // namespace

void ApplyBatch::Prefetch(absl::Span<const std::string_view> keys) const {
  impl_->index().Read()->Prefetch(keys);
}

OpResult ApplyBatch::Put(const PutArgs& args, Answer answer) {
  const DamageProbe probe;
  Writer& writer = impl_->writer();
  OpResult result;
  result.error = writer.CheckLease(args.lease);
  if (result.ok()) {
    std::string prev_kv;
    bool wants_prev = args.prev_kv && answer == Answer::kFull;
    writer.Begin();
    result.error = writer.Put(args, wants_prev ? &prev_kv : nullptr);
    writer.End();
    if (!prev_kv.empty()) base::AppendBytesField(result.body, 2, prev_kv);
    if (probe.found()) result.error = StoreError::kDamaged;
  }
  result.revision = writer.state().revision;
  return result;
}

OpResult ApplyBatch::DeleteRange(const DeleteRangeArgs& args, Answer answer) {
  const DamageProbe probe;
  Writer& writer = impl_->writer();
  OpResult result;
  std::string prev_kvs;
  bool wants_prev = args.prev_kv && answer == Answer::kFull;
  writer.Begin();
  result.count = writer.Delete(base::KeyInterval::FromRequest(args.key, args.range_end),
                               wants_prev ? &prev_kvs : nullptr);
  result.revision = writer.End();
  if (answer == Answer::kFull) {
    base::AppendInt64Field(result.body, 2, result.count);
    result.body.append(prev_kvs);
    if (probe.found()) result.error = StoreError::kDamaged;
  }
  return result;
}

OpResult ApplyBatch::DeleteKeys(absl::Span<const std::string> keys) {
  Writer& writer = impl_->writer();
  OpResult result;
  writer.Begin();
  for (const std::string& key : keys) result.count += writer.DeleteKey(key) ? 1 : 0;
  result.revision = writer.End();
  return result;
}

OpResult ApplyBatch::Range(const RangeArgs& args) {
  Writer& writer = impl_->writer();
  OpResult result;
  std::optional<View> view = impl_->ViewAt(writer.ViewNow(), args.revision, &result.error);
  result.revision = writer.state().revision;
  if (!view) return result;
  RangeReader reader(*impl_, {.view = *std::move(view)}, args);
  reader.AppendAll(&result.body);
  result.count = reader.count();
  result.more = reader.more();
  return result;
}

OpResult ApplyBatch::Compact(int64_t revision, absl::AnyInvocable<void()> on_swept) {
  Writer& writer = impl_->writer();
  OpResult result;
  result.error = writer.Compact(revision, std::move(on_swept));
  result.revision = writer.state().revision;
  return result;
}

void ApplyBatch::PutTable(Table table, std::string_view key, std::string_view value) {
  CheckForeign(table);
  impl_->writer().PutTable(table, key, value);
}

void ApplyBatch::DeleteTable(Table table, std::string_view key) {
  CheckForeign(table);
  impl_->writer().DeleteTable(table, key);
}

void ApplyBatch::SetConfState(std::string_view conf_state) {
  impl_->writer().SetConfState(conf_state);
}

int64_t ApplyBatch::revision() const {
  return impl_->writer().state().revision;
}

size_t ApplyBatch::record_bytes() const {
  return impl_->writer().record_bytes();
}

bool ApplyBatch::spoiled() const {
  return impl_->writer().spoiled();
}

bool ApplyBatch::Commit(AppliedState applied) {
  return impl_->writer().Commit(applied);
}

}  // namespace kvd::storage
