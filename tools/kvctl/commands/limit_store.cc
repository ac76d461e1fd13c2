#include "commands/limit_store.h"

#include <algorithm>
#include <optional>

#include "base/key_interval.h"
#include "base/strings.h"
#include "etcdserverpb/rpc.pb.h"
#include "kvdpb/usage.pb.h"

namespace kvd::ctl {
namespace {

// Reads the records below one of WriteLimit::kKeys.
Status ReadLimitRecords(Client& client, std::string_view keys, etcdserverpb::RangeResponse* answer) {
  etcdserverpb::RangeRequest request;
  request.set_key(std::string(keys));
  request.set_range_end(base::PrefixRangeEnd(keys));
  return client.Call(request, answer, Retry::kRead);
}

// Replaces `limit` by the stored one, if there is one. `txn` then fails if that record changes.
Exit TakeStoredLimit(Client& client, const LimitFlags& flags, WriteLimit& limit,
                     etcdserverpb::TxnRequest& txn) {
  etcdserverpb::RangeRequest request;
  request.set_key(KeyOf(limit));
  etcdserverpb::RangeResponse response;
  const Status status = client.Call(request, &response, Retry::kRead);
  if (status.code() == Code::kPermissionDenied) {
    if (flags.may_replace()) return Success();
    return Fail(
        kExitError,
        base::StrCat(ErrorText(status), "\nA user who may write this limit but not read it must give all of ",
                     flags.Names(), "; 0 is no limit."));
  }
  if (!status.ok()) return FailedCall(status);
  const mvccpb::KeyValue kv = response.kvs().empty() ? mvccpb::KeyValue() : response.kvs(0);
  limit = ParseLimit(kv.key(), kv.value()).value_or(limit);
  etcdserverpb::Compare& compare = *txn.add_compare();
  compare.set_key(request.key());
  compare.set_target(etcdserverpb::Compare::MOD);
  compare.set_mod_revision(kv.mod_revision());
  return Success();
}

Exit CheckLimit(const WriteLimit& limit) {
  if (std::ranges::all_of(LimitParts(), [&](const LimitPart& part) { return limit.*part.value == 0; }))
    return Fail(kExitBadArgs, "nothing would be limited; `kvctl limit remove` removes a limit");
  if (ParseLimit(KeyOf(limit), ValueOf(limit))) return Success();
  return Fail(kExitBadArgs, base::StrCat("the prefix or name is too long: a limit takes at most ",
                                         WriteLimit::kMostBytes, " bytes"));
}

bool IsOneLimitTooMany(const WriteLimit& limit, const etcdserverpb::RangeResponse& stored) {
  size_t count = 0;
  for (const mvccpb::KeyValue& kv : stored.kvs()) {
    if (!ParseLimit(kv.key(), kv.value())) continue;
    if (kv.key() == KeyOf(limit)) return false;
    ++count;
  }
  return count >= WriteLimit::kMostLimits;
}

}  // namespace

Status ReadStoredLimits(Client& client, StoredLimits* stored) {
  etcdserverpb::RangeResponse all;
  for (const std::string_view keys : WriteLimit::kKeys) {
    etcdserverpb::RangeResponse some;
    if (Status status = ReadLimitRecords(client, keys, &some); !status.ok()) return status;
    all.MergeFrom(some);
  }
  for (const mvccpb::KeyValue& kv : all.kvs()) {
    if (const std::optional<WriteLimit> limit = ParseLimit(kv.key(), kv.value())) {
      stored->limits.push_back(*limit);
    } else {
      stored->invalid.push_back(kv.key());
    }
  }
  return Status();
}

// A member counts only the new limits of its own clients. The comparison also stops those that reach several
// members at once. It fails only if another limit was added, so the attempts end when no place is left.
Exit StoreLimit(Client& client, const LimitFlags& flags, WriteLimit* limit) {
  const WriteLimit if_new = *limit;
  const std::string_view keys = limit->user.empty() ? WriteLimit::kPrefixKeys : WriteLimit::kUserKeys;
  for (size_t attempt = 0; attempt <= 2 * WriteLimit::kMostLimits; ++attempt) {
    etcdserverpb::TxnRequest txn;
    *limit = if_new;
    if (!flags.has_all()) {
      if (Exit exit = TakeStoredLimit(client, flags, *limit, txn); !exit.ok()) return exit;
    }
    flags.ApplyTo(*limit);
    if (Exit exit = CheckLimit(*limit); !exit.ok()) return exit;
    etcdserverpb::PutRequest& put = *txn.add_success()->mutable_request_put();
    put.set_key(KeyOf(*limit));
    put.set_value(ValueOf(*limit));
    etcdserverpb::RangeResponse stored;
    Status status = ReadLimitRecords(client, keys, &stored);
    if (status.ok()) {
      if (IsOneLimitTooMany(*limit, stored)) {
        return Fail(kExitError, base::StrCat("too many limits: there can be ", WriteLimit::kMostLimits,
                                             " for ", limit->user.empty() ? "prefixes" : "users",
                                             "; remove one first (kvctl limit list)"));
      }
      etcdserverpb::Compare& compare = *txn.add_compare();
      compare.set_key(std::string(keys));
      compare.set_range_end(base::PrefixRangeEnd(keys));
      compare.set_target(etcdserverpb::Compare::CREATE);
      compare.set_result(etcdserverpb::Compare::LESS);
      compare.set_create_revision(stored.header().revision() + 1);
    } else if (status.code() != Code::kPermissionDenied) {
      return FailedCall(status);  // a user may write a limit without the permission to read all of them
    }
    etcdserverpb::TxnResponse response;
    status = client.Call(txn, &response, Retry::kWrite);
    if (!status.ok()) return FailedCall(status);
    if (response.succeeded()) return Success();
  }
  return Fail(kExitError, "other clients keep changing limits; try again");
}

void WarnIfNotInForce(Session& session, bool for_users) {
  kvdpb::SpaceRequest request;
  request.set_prefix(std::string(WriteLimit::kUserKeys));
  request.set_most(1);
  kvdpb::SpaceResponse space;
  if (session.client().Call(request, &space, Retry::kRead).code() == Code::kUnimplemented) {
    session.err() << "Warning: this member runs etcd, which does not enforce limits.\n";
  }
  if (!for_users) return;
  etcdserverpb::AuthStatusResponse auth;
  const Status status = session.client().Call(etcdserverpb::AuthStatusRequest(), &auth, Retry::kRead);
  if (status.ok() && !auth.enabled()) {
    session.err() << "Warning: limits for users are not in force until authentication is enabled.\n";
  }
}

bool IsAboveRate(const Status& status) {
  const Error error = ErrorOf(status);
  return error == Error::kTooManyWrites || error == Error::kUserWritesTooMuch;
}

}  // namespace kvd::ctl
