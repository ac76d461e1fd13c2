#include "server/gate/key_gate.h"

#include <optional>
#include <string>
#include <utility>

#include "base/key_interval.h"
#include "base/strings.h"
#include "kvdpb/usage.pb.h"
#include "server/node/node.h"
#include "server/replica/permission.h"
#include "storage/store.h"

namespace kvd::server {
namespace {

constexpr std::string_view kOpenEnd("\0", 1);

Error CheckRead(const AuthStore& auth, const Caller& caller, std::string_view key,
                std::string_view range_end) {
  return auth.CheckKeys(caller, AuthStore::Access::kRead, key, range_end);
}

Error CheckWatch(const AuthStore& auth, const Caller& caller, const base::KeyInterval& keys) {
  std::string_view key = keys.start();
  std::string_view range_end;
  if (keys.is_open()) {
    if (key.empty()) key = kOpenEnd;
    range_end = kOpenEnd;
  } else if (!keys.is_single()) {
    range_end = keys.end();
  }
  return CheckRead(auth, caller, key, range_end);
}

// After a read: whether the permissions are still those that were checked before it (ETCD: doSerialize).
Error CheckUnchanged(const AuthStore& auth, const Caller& caller) {
  const bool changed = caller.auth_revision != 0 && caller.auth_revision != auth.revision();
  return changed ? Error::kAuthOldRevision : Error::kOk;
}

// As etcd's client library prints the error.
std::string WatchRefusal(Error error) {
  const std::string_view code = error == Error::kPermissionDenied   ? "PermissionDenied"
                                : error == Error::kInvalidAuthToken ? "Unauthenticated"
                                                                    : "InvalidArgument";
  return base::StrCat("rpc error: code = ", code, " desc = ", ErrorText(error));
}

}  // namespace

Error KeyGate::Range(const Caller& caller, const storage::RangeArgs& args, storage::OpResult* result) const {
  if (Error refused = CheckRead(node_.auth(), caller, args.key, args.range_end); refused != Error::kOk)
    return refused;
  const storage::DamageProbe probe;
  node_.store().Range(args, result);
  if (probe.found()) return Error::kDamaged;
  return result->ok() ? CheckUnchanged(node_.auth(), caller) : ToError(result->error);
}

ErrorOr<std::unique_ptr<storage::RangeCursor>> KeyGate::OpenRange(const Caller& caller,
                                                                  const storage::RangeArgs& args) const {
  Error error = CheckRead(node_.auth(), caller, args.key, args.range_end);
  if (error != Error::kOk) return error;
  storage::StoreError failed = storage::StoreError::kNone;
  const storage::DamageProbe probe;
  std::unique_ptr<storage::RangeCursor> cursor = node_.store().OpenRange(args, &failed);
  if (probe.found()) return Error::kDamaged;
  error = cursor == nullptr ? ToError(failed) : CheckUnchanged(node_.auth(), caller);
  if (error != Error::kOk) return error;
  return cursor;
}

Error KeyGate::ReadTxn(const Caller& caller, const storage::TxnArgs& txn, storage::OpResult* result) const {
  if (Error refused = CheckTxn(caller, txn); refused != Error::kOk) return refused;
  const storage::DamageProbe probe;
  node_.store().ReadTxn(txn, result);
  if (probe.found()) return Error::kDamaged;
  return result->ok() ? CheckUnchanged(node_.auth(), caller) : ToError(result->error);
}

ErrorOr<std::unique_ptr<storage::AnswerCursor>> KeyGate::OpenTxn(
    const Caller& caller, std::shared_ptr<const storage::TxnArgs> txn) const {
  Error error = CheckTxn(caller, *txn);
  if (error != Error::kOk) return error;
  std::unique_ptr<storage::AnswerCursor> cursor = node_.store().OpenTxn(std::move(txn));
  error = CheckUnchanged(node_.auth(), caller);
  if (error != Error::kOk) return error;
  return cursor;
}

ErrorOr<bool> KeyGate::VisitSpace(
    const Caller& caller, std::string_view prefix, std::string* resume,
    absl::FunctionRef<void(std::string_view key, const storage::KeySpace& space)> visit) const {
  const std::string_view key = prefix.empty() ? kOpenEnd : prefix;
  const std::string range_end = base::PrefixRangeEnd(prefix);
  const Error refused = CheckRead(node_.auth(), caller, key, range_end);
  if (refused != Error::kOk) return refused;
  return node_.store().VisitSpace(base::KeyInterval::FromRequest(key, range_end), resume, visit);
}

bool KeyGate::MaySee(const Caller& caller, const WriteLimit& limit) const {
  const auto may_read = [&](std::string_view key, std::string_view end) {
    return CheckRead(node_.auth(), caller, key, end) == Error::kOk;
  };
  if (may_read(KeyOf(limit), "")) return true;
  if (!limit.user.empty()) return caller.refused == Error::kOk && caller.user == limit.user;
  return may_read(limit.prefix.empty() ? kOpenEnd : limit.prefix, base::PrefixRangeEnd(limit.prefix));
}

kvdpb::LimitsResponse KeyGate::Limits(const Caller& caller) const {
  kvdpb::LimitsResponse response =
      node_.limits().Report([&](const WriteLimit& limit) { return MaySee(caller, limit); });
  for (const WatchLag& lag : response.limits().empty() ? std::vector<WatchLag>() : WatchLags()) {
    for (kvdpb::LimitUse& use : *response.mutable_limits()) {
      if (use.user().empty() ? lag.key.starts_with(use.prefix()) : lag.client.user == use.user())
        use.set_watches_behind(use.watches_behind() + lag.watches);
    }
  }
  return response;
}

std::vector<WatchLag> KeyGate::WatchLags() const {
  return node_.watch_hub().lags();
}

Error KeyGate::CheckTxn(const Caller& caller, const storage::TxnArgs& txn) const {
  return CheckTxnPermission(node_.auth(), node_.lessor(), caller, txn);
}

size_t KeyGate::RecordBytes(std::string_view key) const {
  return node_.store().RecordBytes(key);
}

storage::RangeCost KeyGate::EstimateRange(const storage::RangeArgs& args) const {
  return node_.store().EstimateRange(args);
}

storage::RangeCost KeyGate::EstimateTxn(const storage::TxnArgs& txn) const {
  return node_.store().EstimateTxn(txn);
}

storage::RangeCost KeyGate::EstimateApply(const storage::TxnArgs& txn) const {
  return node_.store().EstimateApply(txn);
}

bool KeyGate::IsLong(const storage::RangeCost& cost) {
  return cost.keys_before + cost.keys_given > kShortListKeys || cost.bytes > kShortReadBytes;
}

int64_t KeyGate::current_revision() const {
  return node_.store().current_revision();
}

int64_t KeyGate::compact_revision() const {
  return node_.store().compact_revision();
}

std::unique_ptr<WatchStream> KeyGate::Watch(std::function<Caller()> caller, std::shared_ptr<WatchSink> sink,
                                            OnWatch on_watch) {
  WatchStreamOptions options;
  // Whose watches these are; "" for those that began while authentication was off. On the watch executor.
  auto user = std::make_shared<std::string>();
  options.permission =
      [&auth = node_.auth(), user, caller = std::move(caller),
       on_watch = std::move(on_watch)](const base::KeyInterval& keys) -> std::optional<std::string> {
    if (!auth.enabled()) {
      if (on_watch) on_watch({}, keys, Error::kOk);
      return std::nullopt;
    }
    const Caller now = caller();
    const Error refused = CheckWatch(auth, now, keys);
    if (on_watch) on_watch(now, keys, refused);
    if (refused != Error::kOk) return WatchRefusal(refused);
    *user = now.user;
    return std::nullopt;
  };
  // A token may end while its watches go on.
  options.keeps_permission = [&auth = node_.auth(),
                              user](const base::KeyInterval& keys) -> std::optional<std::string> {
    if (user->empty()) return std::nullopt;
    const Error refused = CheckWatch(auth, {*user, auth.revision()}, keys);
    if (refused != Error::kPermissionDenied) return std::nullopt;
    return WatchRefusal(refused);
  };
  return node_.watch_hub().Open(std::move(sink), std::move(options));
}

size_t KeyGate::max_queued_watch_bytes() const {
  return node_.watch_hub().max_queued_bytes();
}

}  // namespace kvd::server
