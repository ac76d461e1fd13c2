// The functions of the value types of the public API.
#include <memory>
#include <string>
#include <utility>

#include "base/key_interval.h"
#include "kvd/keys.h"
#include "kvd/transaction.h"

namespace kvd {
namespace {

// The lowest key, and as the end of a range "no bound".
std::string ZeroByte() {
  return std::string(1, '\0');
}

}  // namespace

KeyRange KeyRange::Raw(std::string key, std::string range_end) {
  KeyRange range(std::move(key));
  range.range_end_ = std::move(range_end);
  return range;
}

KeyRange KeyRange::Prefix(std::string_view prefix) {
  return prefix.empty() ? All() : Raw(std::string(prefix), base::PrefixRangeEnd(prefix));
}

KeyRange KeyRange::From(std::string_view first) {
  return Raw(first.empty() ? ZeroByte() : std::string(first), ZeroByte());
}

KeyRange KeyRange::Between(std::string_view first, std::string_view end) {
  // No key is below these two ends, but etcd's API gives them other meanings.
  if (end.empty() || end == ZeroByte()) return Raw("\1", "\1");
  return Raw(From(first).key(), std::string(end));
}

Compare::Compare(KeyRange range, Target what, Is is, int64_t operand, std::string bytes)
    : keys(std::move(range)), target(what), relation(is), number(operand), value(std::move(bytes)) {}

Compare Compare::Value(KeyRange range, Is is, std::string bytes) {
  return {std::move(range), Target::kValue, is, 0, std::move(bytes)};
}

Compare Compare::Version(KeyRange range, Is is, int64_t version) {
  return {std::move(range), Target::kVersion, is, version};
}

Compare Compare::CreateRevision(KeyRange range, Is is, int64_t revision) {
  return {std::move(range), Target::kCreateRevision, is, revision};
}

Compare Compare::ModRevision(KeyRange range, Is is, int64_t revision) {
  return {std::move(range), Target::kModRevision, is, revision};
}

Compare Compare::LeaseId(KeyRange range, Is is, int64_t lease) {
  return {std::move(range), Target::kLease, is, lease};
}

Op Op::Read(KeyRange keys, const ReadOptions& options) {
  return Op(Request(Reading{std::move(keys), options}));
}

Op Op::Write(std::string key, std::string value, const WriteOptions& options) {
  return Op(Request(Writing{std::move(key), std::move(value), options}));
}

Op Op::Erase(KeyRange keys, const EraseOptions& options) {
  return Op(Request(Erasing{std::move(keys), options}));
}

Op Op::Nested(Txn txn) {
  return Op(Request(std::make_shared<const Txn>(std::move(txn))));
}

}  // namespace kvd
