#include "embed/c/c_arguments.h"

#include <chrono>

namespace kvd::embed {
namespace {

// Protocol buffers are parsed to this depth, so no member takes more. It also ends a transaction that contains itself.
constexpr int kDeepestTxn = 100;

static_assert(KVD_BY_VALUE == static_cast<int>(SortBy::kValue));
static_assert(KVD_OF_LEASE == static_cast<int>(Compare::Target::kLease));
static_assert(KVD_GREATER == static_cast<int>(Is::kGreater));
static_assert(KVD_JOIN_AUTO == static_cast<int>(Member::Join::kAuto));
static_assert(KVD_ACCESS_READ_WRITE == static_cast<int>(Permission::Access::kReadWrite));
static_assert(KVD_LOG_FATAL == static_cast<int>(LogLevel::kFatal));

TlsFiles TlsFromC(const kvd_tls_files& files) {
  return {.certificate = FromC(files.certificate), .key = FromC(files.key), .ca = FromC(files.ca)};
}

}  // namespace

std::vector<std::string> FromC(const char* const* texts, size_t count) {
  std::vector<std::string> all;
  all.reserve(count);
  for (size_t i = 0; i < count; ++i) all.push_back(FromC(texts[i]));
  return all;
}

WriteOptions FromC(const kvd_write_options* options) {
  if (options == nullptr) return {};
  return {.lease = options->lease,
          .previous = options->previous != 0,
          .keep_value = options->keep_value != 0,
          .keep_lease = options->keep_lease != 0};
}

void CArguments::Refuse(std::string why) {
  if (status_.ok()) status_ = Status(Code::kInvalidArgument, std::move(why));
}

KeyRange CArguments::Range(const kvd_range& range) {
  switch (Choice<int>(range.kind, KVD_FROM, "kind of range")) {
    case KVD_PREFIX:
      return KeyRange::Prefix(FromC(range.key));
    case KVD_BETWEEN:
      return KeyRange::Between(FromC(range.key), FromC(range.end));
    case KVD_FROM:
      return KeyRange::From(FromC(range.key));
    default:
      return FromC(range.key);
  }
}

ReadOptions CArguments::Reading(const kvd_read_options* options) {
  if (options == nullptr) return {};
  return {.revision = options->revision,
          .limit = options->limit,
          .reverse = options->reverse != 0,
          .keys_only = options->keys_only != 0,
          .count_only = options->count_only != 0,
          .serializable = options->serializable != 0,
          .sort_by = Choice(options->sort_by, SortBy::kValue, "sort_by"),
          .min_mod_revision = options->min_mod_revision,
          .max_mod_revision = options->max_mod_revision,
          .min_create_revision = options->min_create_revision,
          .max_create_revision = options->max_create_revision};
}

Op CArguments::Operation(const kvd_op& op, int depth) {
  switch (Choice<int>(op.kind, KVD_OP_TXN, "kind of operation")) {
    case KVD_OP_WRITE:
      if (op.keys.kind != KVD_KEY) Refuse("a write takes one key, not a range");
      return Op::Write(std::string(FromC(op.keys.key)), std::string(FromC(op.value)), FromC(&op.write));
    case KVD_OP_ERASE:
      return Op::Erase(Range(op.keys), {.previous = op.write.previous != 0});
    case KVD_OP_TXN:
      return Op::Nested(Transaction(op.txn, depth + 1));
    default:
      return Op::Read(Range(op.keys), Reading(&op.read));
  }
}

Txn CArguments::Transaction(const kvd_txn* txn, int depth) {
  if (txn == nullptr) Refuse("the transaction is null");
  if (depth > kDeepestTxn) Refuse("the transactions are nested too deeply");
  Txn converted;
  if (txn == nullptr || !status_.ok()) return converted;
  for (size_t i = 0; i < txn->condition_count; ++i) {
    const kvd_compare& compare = txn->conditions[i];
    converted.conditions.emplace_back(
        Range(compare.keys), Choice(compare.target, Compare::Target::kLease, "target of a comparison"),
        Choice(compare.relation, Is::kGreater, "relation"), compare.number,
        std::string(FromC(compare.value)));
  }
  for (size_t i = 0; i < txn->then_count; ++i) converted.then.push_back(Operation(txn->then[i], depth));
  for (size_t i = 0; i < txn->otherwise_count; ++i) {
    converted.otherwise.push_back(Operation(txn->otherwise[i], depth));
  }
  return converted;
}

Member::Options CArguments::MemberOptions(const kvd_member_options* options) {
  if (options == nullptr) return {};
  Member::Options converted{
      .data_dir = DataPathFromC(options->data_dir),
      .flags = FromC(options->flags, options->flag_count),
      .user = FromC(options->user),
      .password = FromC(options->password),
      .name = FromC(options->name),
      .peer_url = FromC(options->peer_url),
      .client_url = FromC(options->client_url),
      .join = Choice(options->join, Member::Join::kAuto, "join"),
      .cluster_token = FromC(options->cluster_token),
      .peer_tls = TlsFromC(options->peer_tls),
      .client_tls = TlsFromC(options->client_tls),
      .history = {.revisions = options->history_revisions, .time = std::chrono::seconds(options->history_s)},
      .sync = options->no_sync == 0,
      .quota_bytes = options->quota_bytes,
      .election_timeout = std::chrono::milliseconds(options->election_timeout_ms)};
  for (size_t i = 0; i < options->cluster_size; ++i) {
    const std::string name = FromC(options->cluster[i].name);
    if (!converted.cluster.emplace(name, FromC(options->cluster[i].url)).second) {
      Refuse("the cluster has two members with the name " + name);
    }
  }
  if (options->on_end != nullptr) {
    converted.on_end = [on_end = options->on_end, context = options->context](const Status& why) {
      on_end(static_cast<int>(why.code()), why.message().c_str(), context);
    };
  }
  return converted;
}

}  // namespace kvd::embed
