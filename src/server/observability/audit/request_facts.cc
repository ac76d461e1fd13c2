#include "server/observability/audit/request_facts.h"

#include <algorithm>
#include <optional>
#include <utility>

#include "absl/strings/escaping.h"
#include "base/json_text.h"
#include "base/protobuf_wire.h"
#include "base/strings.h"
#include "base/utf8.h"

namespace kvd::server {
namespace {

using base::BytesOf;
using base::FieldReader;
using base::WireType;
using Access = AuditedMethod::Access;
using Kind = ShownField::Kind;

// --- The table. ---

constexpr std::string_view kAlarmActions[] = {"GET", "ACTIVATE", "DEACTIVATE"};
constexpr std::string_view kAlarmTypes[] = {"NONE", "NOSPACE", "CORRUPT"};
constexpr std::string_view kDowngradeActions[] = {"VALIDATE", "ENABLE", "CANCEL"};
constexpr std::string_view kPermissionTypes[] = {"READ", "WRITE", "READWRITE"};

constexpr ShownField kKeys[] = {{1, "key"}, {2, "range_end"}};
constexpr ShownField kPut[] = {{1, "key"}, {3, "lease", Kind::kId}};
constexpr ShownField kRevision[] = {{1, "revision", Kind::kNumber}};
constexpr ShownField kGrant[] = {{2, "lease", Kind::kId}, {1, "ttl", Kind::kNumber}};
constexpr ShownField kLease[] = {{1, "lease", Kind::kId}};
constexpr ShownField kMemberAdd[] = {{1, "peer_urls", Kind::kList}, {2, "learner", Kind::kNumber}};
constexpr ShownField kMember[] = {{1, "member", Kind::kId}, {2, "peer_urls", Kind::kList}};
constexpr ShownField kAlarm[] = {{1, "action", Kind::kChoice, kAlarmActions},
                                 {2, "member", Kind::kId},
                                 {3, "alarm", Kind::kChoice, kAlarmTypes}};
constexpr ShownField kDowngrade[] = {{1, "action", Kind::kChoice, kDowngradeActions}, {2, "version"}};
constexpr ShownField kUser[] = {{1, "user"}};
constexpr ShownField kUserAndRole[] = {{1, "user"}, {2, "role"}};
constexpr ShownField kRole[] = {{1, "role"}};
constexpr ShownField kPermission[] = {
    {1, "permission", Kind::kChoice, kPermissionTypes}, {2, "key"}, {3, "range_end"}};
constexpr ShownField kRoleAndPermission[] = {{1, "role"}, {2, "", Kind::kMessage, {}, kPermission}};
constexpr ShownField kRoleAndKeys[] = {{1, "role"}, {2, "key"}, {3, "range_end"}};
constexpr ShownField kNameAndLease[] = {{1, "name"}, {2, "lease", Kind::kId}};
constexpr ShownField kKey[] = {{1, "key"}};
constexpr ShownField kPrefix[] = {{1, "prefix"}};
constexpr ShownField kLeaderKey[] = {{1, "name"}, {2, "key"}};
constexpr ShownField kLeader[] = {{1, "", Kind::kMessage, {}, kLeaderKey}};

constexpr AuditedMethod kMethods[] = {
    {"/etcdserverpb.KV/Range", Access::kRead, kKeys},
    {"/etcdserverpb.KV/RangeStream", Access::kRead, kKeys},
    {"/etcdserverpb.KV/Put", Access::kWrite, kPut},
    {"/etcdserverpb.KV/DeleteRange", Access::kWrite, kKeys},
    {"/etcdserverpb.KV/Txn", Access::kTxn, {}},
    {"/etcdserverpb.KV/Compact", Access::kWrite, kRevision},
    {"/etcdserverpb.Watch/Watch", Access::kRead, {}},
    {"/etcdserverpb.Lease/LeaseGrant", Access::kWrite, kGrant},
    {"/etcdserverpb.Lease/LeaseRevoke", Access::kWrite, kLease},
    {"/etcdserverpb.Lease/LeaseKeepAlive", Access::kRead, {}},
    {"/etcdserverpb.Lease/LeaseTimeToLive", Access::kRead, kLease},
    {"/etcdserverpb.Lease/LeaseLeases", Access::kRead, {}},
    {"/etcdserverpb.Cluster/MemberAdd", Access::kWrite, kMemberAdd},
    {"/etcdserverpb.Cluster/MemberRemove", Access::kWrite, kMember},
    {"/etcdserverpb.Cluster/MemberUpdate", Access::kWrite, kMember},
    {"/etcdserverpb.Cluster/MemberPromote", Access::kWrite, kMember},
    {"/etcdserverpb.Cluster/MemberList", Access::kRead, {}},
    {"/etcdserverpb.Maintenance/Alarm", Access::kWriteByAction, kAlarm},
    {"/etcdserverpb.Maintenance/Status", Access::kRead, {}},
    {"/etcdserverpb.Maintenance/Defragment", Access::kWrite, {}},
    {"/etcdserverpb.Maintenance/Hash", Access::kRead, {}},
    {"/etcdserverpb.Maintenance/HashKV", Access::kRead, kRevision},
    {"/etcdserverpb.Maintenance/Snapshot", Access::kWrite, {}},
    {"/etcdserverpb.Maintenance/MoveLeader", Access::kWrite, kMember},
    {"/etcdserverpb.Maintenance/Downgrade", Access::kWriteByAction, kDowngrade},
    {"/etcdserverpb.Auth/AuthEnable", Access::kWrite, {}},
    {"/etcdserverpb.Auth/AuthDisable", Access::kWrite, {}},
    {"/etcdserverpb.Auth/AuthStatus", Access::kRead, {}},
    {"/etcdserverpb.Auth/Authenticate", Access::kWrite, kUser},
    {"/etcdserverpb.Auth/UserAdd", Access::kWrite, kUser},
    {"/etcdserverpb.Auth/UserGet", Access::kRead, kUser},
    {"/etcdserverpb.Auth/UserList", Access::kRead, {}},
    {"/etcdserverpb.Auth/UserDelete", Access::kWrite, kUser},
    {"/etcdserverpb.Auth/UserChangePassword", Access::kWrite, kUser},
    {"/etcdserverpb.Auth/UserGrantRole", Access::kWrite, kUserAndRole},
    {"/etcdserverpb.Auth/UserRevokeRole", Access::kWrite, kUserAndRole},
    {"/etcdserverpb.Auth/RoleAdd", Access::kWrite, kRole},
    {"/etcdserverpb.Auth/RoleGet", Access::kRead, kRole},
    {"/etcdserverpb.Auth/RoleList", Access::kRead, {}},
    {"/etcdserverpb.Auth/RoleDelete", Access::kWrite, kRole},
    {"/etcdserverpb.Auth/RoleGrantPermission", Access::kWrite, kRoleAndPermission},
    {"/etcdserverpb.Auth/RoleRevokePermission", Access::kWrite, kRoleAndKeys},
    {"/v3lockpb.Lock/Lock", Access::kWrite, kNameAndLease},
    {"/v3lockpb.Lock/Unlock", Access::kWrite, kKey},
    {"/v3electionpb.Election/Campaign", Access::kWrite, kNameAndLease},
    {"/v3electionpb.Election/Proclaim", Access::kWrite, kLeader},
    {"/v3electionpb.Election/Resign", Access::kWrite, kLeader},
    {"/v3electionpb.Election/Leader", Access::kRead, kNameAndLease},
    {"/v3electionpb.Election/Observe", Access::kRead, kNameAndLease},
    {"/kvdpb.Usage/Top", Access::kRead, {}},
    {"/kvdpb.Usage/Space", Access::kRead, kPrefix},
    {"/grpc.health.v1.Health/Check", Access::kNone, {}},
    {"/grpc.health.v1.Health/List", Access::kNone, {}},
    {"/grpc.health.v1.Health/Watch", Access::kNone, {}},
};

// --- JSON. ---

void AppendName(std::string_view name, std::string_view suffix, std::string& out) {
  if (!out.empty() && out.back() != '{' && out.back() != '[') out.push_back(',');
  base::StrAppend(&out, "\"", name, suffix, "\":");
}

void AppendNumber(const ShownField& field, uint64_t value, std::string& out) {
  AppendName(field.name, "", out);
  if (field.kind == Kind::kId) {
    base::StrAppend(&out, "\"", absl::Hex(value), "\"");
  } else if (field.kind == Kind::kChoice && value < field.choices.size()) {
    base::StrAppend(&out, "\"", field.choices[value], "\"");
  } else {
    base::StrAppend(&out, static_cast<int64_t>(value));
  }
}

// Adds pieces to a line until it is full.
class Room {
 public:
  Room(size_t room, std::string& out) : out_(out), end_(out.size() + room) {}

  // Calls `append`, and takes back what does not fit. From then on nothing is added.
  template <typename F>
  void Add(F append) {
    if (full_) return;
    const size_t before = out_.size();
    append(out_);
    full_ = out_.size() > end_;
    if (full_) out_.resize(before);
  }
  bool full() const { return full_; }

 private:
  std::string& out_;
  const size_t end_;
  bool full_ = false;
};

// --- Fields of requests. ---

bool HasField(std::string_view message, uint32_t number) {
  for (FieldReader reader(message); reader.Next();) {
    if (reader.field() == number) return true;
  }
  return false;
}

// Of a field that occurs more than once the last value counts, as for base::BytesOf.
std::optional<uint64_t> NumberOf(std::string_view message, uint32_t number) {
  std::optional<uint64_t> last;
  for (FieldReader reader(message); reader.Next();) {
    if (reader.field() == number && reader.type() == WireType::kVarint) last = reader.varint();
  }
  return last;
}

void AppendList(const ShownField& field, std::string_view message, std::string& out) {
  const size_t before = out.size();
  AppendName(field.name, "", out);
  out.push_back('[');
  for (FieldReader reader(message); reader.Next();) {
    if (reader.field() != field.number || reader.type() != WireType::kLength) continue;
    if (out.back() != '[') out.push_back(',');
    out.push_back('"');
    base::AppendJsonText(out, reader.bytes(), kShownTextBytes);
    out.push_back('"');
    if (out.size() - before > kShownTextBytes) break;
  }
  out.push_back(']');
}

void AppendFields(absl::Span<const ShownField> fields, std::string_view message, Room& room) {
  for (const ShownField& field : fields) {
    switch (field.kind) {
      case Kind::kBytes:
        if (const std::string_view text = BytesOf(message, field.number); !text.empty()) {
          room.Add([&](std::string& out) { AppendText(field.name, text, out); });
        }
        break;
      case Kind::kList:
        if (!HasField(message, field.number)) break;
        room.Add([&](std::string& out) { AppendList(field, message, out); });
        break;
      case Kind::kMessage:
        AppendFields(field.inner, BytesOf(message, field.number), room);
        break;
      case Kind::kNumber:
      case Kind::kId:
      case Kind::kChoice: {
        const std::optional<uint64_t> value = NumberOf(message, field.number);
        if (!value.has_value() && field.kind != Kind::kChoice) break;
        room.Add([&](std::string& out) { AppendNumber(field, value.value_or(0), out); });
        break;
      }
    }
  }
}

// --- Transactions. ---

// The fields of etcdserverpb.TxnRequest, RequestOp and Compare.
constexpr uint32_t kCompare = 1, kSuccess = 2, kFailure = 3;
constexpr uint32_t kRangeOp = 1, kPutOp = 2, kDeleteOp = 3, kTxnOp = 4;
constexpr uint32_t kCompareKey = 3, kCompareEnd = 64;
// Operations of deeper transactions are left out.
constexpr int kShownDepth = 4;

void AppendOperation(std::string_view name, std::string_view key, std::string_view range_end, Room& room) {
  room.Add([&](std::string& out) {
    if (out.back() != '[') out.push_back(',');
    out.push_back('{');
    AppendText(name, key, out);
    if (!range_end.empty()) AppendText("range_end", range_end, out);
    out.push_back('}');
  });
}

// The operations of one branch, with those of its nested transactions in their places. Returns whether some
// were left out because they are nested too deeply.
bool AppendBranch(std::string_view txn, uint32_t branch, int depth, Room& room) {
  if (depth > kShownDepth) return true;
  bool left_out = false;
  for (FieldReader reader(txn); !room.full() && reader.Next();) {
    if (reader.field() != branch || reader.type() != WireType::kLength) continue;
    const std::string_view message = reader.bytes();
    if (branch == kCompare) {
      AppendOperation("key", BytesOf(message, kCompareKey), BytesOf(message, kCompareEnd), room);
      continue;
    }
    for (FieldReader op(message); op.Next();) {
      if (op.type() != WireType::kLength) continue;
      if (op.field() == kPutOp) {
        AppendOperation("put", BytesOf(op.bytes(), 1), {}, room);
      } else if (op.field() == kRangeOp || op.field() == kDeleteOp) {
        AppendOperation(op.field() == kRangeOp ? "get" : "delete", BytesOf(op.bytes(), 1),
                        BytesOf(op.bytes(), 2), room);
      } else if (op.field() == kTxnOp) {
        for (uint32_t inner : {kSuccess, kFailure}) {
          left_out = AppendBranch(op.bytes(), inner, depth + 1, room) || left_out;
        }
      }
    }
  }
  return left_out;
}

void AppendTxn(std::string_view txn, size_t size, std::string& out) {
  constexpr std::pair<uint32_t, std::string_view> kBranches[] = {
      {kCompare, "if"}, {kSuccess, "then"}, {kFailure, "else"}};
  Room room(size, out);
  bool left_out = false;
  for (const auto& [branch, name] : kBranches) {
    if (room.full() || !HasField(txn, branch)) continue;
    AppendName(name, "", out);
    out.push_back('[');
    left_out = AppendBranch(txn, branch, 1, room) || left_out;
    out.push_back(']');
  }
  if (!room.full() && !left_out) return;
  AppendName("more", "", out);
  out.append("true");
}

bool WritesInTxn(std::string_view txn) {
  for (FieldReader reader(txn); reader.Next();) {
    if (reader.field() != kSuccess && reader.field() != kFailure) continue;
    for (FieldReader op(reader.bytes()); op.Next();) {
      if (op.field() != kRangeOp) return true;
    }
  }
  return false;
}

}  // namespace

absl::Span<const AuditedMethod> AuditedMethods() {
  return kMethods;
}

const AuditedMethod* FindAuditedMethod(std::string_view name) {
  const auto* found = std::find_if(std::begin(kMethods), std::end(kMethods),
                                   [&](const AuditedMethod& method) { return method.name == name; });
  return found == std::end(kMethods) ? nullptr : found;
}

bool IsWrite(const AuditedMethod& method, std::string_view request) {
  switch (method.access) {
    case Access::kNone:
    case Access::kRead:
      return false;
    case Access::kWrite:
      return true;
    case Access::kWriteByAction:
      return NumberOf(request, 1).value_or(0) != 0;
    case Access::kTxn:
      return WritesInTxn(request);
  }
  return true;
}

void AppendText(std::string_view name, std::string_view text, std::string& out) {
  const std::string_view beginning = text.substr(0, kShownTextBytes);
  size_t valid = 0;
  while (valid < beginning.size()) {
    const size_t length = base::Utf8SequenceLength(text, valid);
    if (length == 0) break;
    valid += length;
  }
  size_t shown;
  if (valid >= beginning.size()) {
    AppendName(name, "", out);
    out.push_back('"');
    shown = base::AppendJsonText(out, text, kShownTextBytes);
  } else {
    AppendName(name, "_base64", out);
    out.push_back('"');
    shown = std::min(text.size(), kShownTextBytes / 4 * 3);
    base::StrAppend(&out, absl::Base64Escape(base::ToAbsl(text.substr(0, shown))));
  }
  out.push_back('"');
  if (shown == text.size()) return;
  AppendName(name, "_bytes", out);
  base::StrAppend(&out, text.size());
}

void AppendKeys(const base::KeyInterval& keys, std::string& out) {
  constexpr std::string_view kOpenEnd("\0", 1);
  AppendText("key", keys.start().empty() ? kOpenEnd : keys.start(), out);
  if (!keys.is_single()) AppendText("range_end", keys.is_open() ? kOpenEnd : keys.end(), out);
}

void AppendFacts(const AuditedMethod& method, std::string_view request, size_t room, std::string& out) {
  if (method.access == Access::kTxn) return AppendTxn(request, room, out);
  Room left(room, out);
  AppendFields(method.fields, request, left);
}

}  // namespace kvd::server
