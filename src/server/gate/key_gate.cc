#include "server/gate/key_gate.h"

#include <functional>
#include <optional>
#include <string>
#include <utility>

#include "base/key_interval.h"
#include "base/strings.h"
#include "kvdpb/usage.pb.h"
#include "server/features/node_with_features.h"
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

// Who may have the watches of one stream. The functions are those of WatchStreamOptions, and run on the watch executor.
class WatchAccess {
 public:
  WatchAccess(const AuthStore& auth, std::function<Caller()> caller, KeyGate::OnWatch on_watch)
      : auth_(auth), caller_(std::move(caller)), on_watch_(std::move(on_watch)) {}

  std::optional<std::string> Admit(const base::KeyInterval& keys) {
    const Caller now = caller_();
    const Error refused = CheckWatch(auth_, now, keys);
    if (on_watch_) on_watch_(now, keys, refused);
    if (refused != Error::kOk) return WatchRefusal(refused);
    if (now.is_anonymous()) {
      has_unchecked_watches_ = true;
    } else {
      user_ = now.user;
    }
    return std::nullopt;
  }

  // A token may end while its watches go on.
  std::optional<std::string> KeepWatch(const base::KeyInterval& keys) const {
    if (has_unchecked_watches_) return std::nullopt;
    const Error refused = CheckWatch(auth_, {user_, auth_.revision()}, keys);
    if (refused != Error::kPermissionDenied) return std::nullopt;
    return WatchRefusal(refused);
  }

  // A client that has a password sends no token while authentication is off. It logs in when it opens the stream again,
  // but would give up a watch that is cancelled.
  std::optional<std::string> KeepStream(const WatchStreamOptions::Watched& watched) {
    if (!has_unchecked_watches_ || !auth_.enabled()) return std::nullopt;
    const uint64_t revision = auth_.revision();
    const Caller now = caller_();
    for (const base::KeyInterval& keys : watched()) {
      const Error refused = CheckWatch(auth_, now, keys);
      // The change that has overtaken this check causes another one.
      if (refused == Error::kAuthOldRevision && revision != auth_.revision()) return std::nullopt;
      if (refused != Error::kOk) return std::string(ErrorText(refused));
    }
    has_unchecked_watches_ = now.is_anonymous();
    user_ = now.user;
    return std::nullopt;
  }

 private:
  const AuthStore& auth_;
  const std::function<Caller()> caller_;
  const KeyGate::OnWatch on_watch_;
  std::string user_;                    // whose watches these are
  bool has_unchecked_watches_ = false;  // they began while authentication was off
};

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
  const auto access = std::make_shared<WatchAccess>(node_.auth(), std::move(caller), std::move(on_watch));
  WatchStreamOptions options{.permission = std::bind_front(&WatchAccess::Admit, access),
                             .keeps_permission = std::bind_front(&WatchAccess::KeepWatch, access),
                             .keeps_stream = std::bind_front(&WatchAccess::KeepStream, access)};
  return node_.watch_hub().Open(std::move(sink), std::move(options));
}

size_t KeyGate::max_queued_watch_bytes() const {
  return node_.watch_hub().max_queued_bytes();
}

}  // namespace kvd::server
