#include "server/observability/audit/request_facts.h"

#include <algorithm>
#include <optional>

#include "absl/strings/escaping.h"
#include "base/json_text.h"
#include "base/protobuf_wire.h"
#include "base/strings.h"
#include "base/utf8.h"
#include "server/requests/kv_requests.h"

namespace kvd::server {
namespace {

using base::BytesOf;
using base::FieldReader;
using base::WireType;
using Effect = ApiMethod::Effect;
using Kind = ShownField::Kind;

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

// Protobuf merges the occurrences of a nested message, which is the same as to parse them one after the other.
std::string MergedMessageOf(std::string_view message, uint32_t number) {
  std::string merged;
  for (FieldReader reader(message); reader.Next();) {
    if (reader.field() == number && reader.type() == WireType::kLength) merged.append(reader.bytes());
  }
  return merged;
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
        AppendFields(field.inner, MergedMessageOf(message, field.number), room);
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
bool AppendBranch(const storage::TxnOps& operations, int depth, Room& room) {
  if (depth > kShownDepth) return true;
  bool left_out = false;
  for (const storage::TxnOp& op : operations) {
    if (room.full()) break;
    if (op.put() != nullptr) AppendOperation("put", op.put()->key, {}, room);
    if (op.range() != nullptr) AppendOperation("get", op.range()->key, op.range()->range_end, room);
    if (const auto* range = op.delete_range()) AppendOperation("delete", range->key, range->range_end, room);
    if (op.txn() == nullptr) continue;
    for (const bool success : {true, false}) {
      left_out = AppendBranch(op.txn()->branch(success), depth + 1, room) || left_out;
    }
  }
  return left_out;
}

void AppendTxn(const DecodedTxn& decoded, size_t size, std::string& out) {
  const storage::TxnArgs& txn = decoded.args;
  Room room(size, out);
  bool left_out = decoded.result != Decoded::kOk;
  if (!txn.compares.empty()) {
    AppendName("if", "", out);
    out.push_back('[');
    for (const storage::CompareArgs& compare : txn.compares)
      AppendOperation("key", compare.key, compare.range_end, room);
    out.push_back(']');
  }
  for (const bool success : {true, false}) {
    if (room.full() || txn.branch(success).empty()) continue;
    AppendName(success ? "then" : "else", "", out);
    out.push_back('[');
    left_out = AppendBranch(txn.branch(success), 1, room) || left_out;
    out.push_back(']');
  }
  if (!room.full() && !left_out) return;
  AppendName("more", "", out);
  out.append("true");
}

}  // namespace

const DecodedTxn* ObservedRequest::Txn() {
  if (method_.effect != Effect::kByOperations) return nullptr;
  if (!txn_) txn_ = DecodeTxn(bytes_, kShortTxn);
  return &*txn_;
}

bool ObservedRequest::IsWrite() {
  switch (method_.effect) {
    case Effect::kUnrecorded:
    case Effect::kRead:
      return false;
    case Effect::kWrite:
      return true;
    case Effect::kByAction:
      return NumberOf(bytes_, 1).value_or(0) != 0;
    case Effect::kByOperations:  // what is not decoded may write
      return Txn()->result != Decoded::kOk || !IsReadOnly(Txn()->args);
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

void AppendFacts(ObservedRequest& request, size_t room, std::string& out) {
  if (const DecodedTxn* txn = request.Txn()) return AppendTxn(*txn, room, out);
  Room left(room, out);
  AppendFields(request.method().fields, request.bytes(), left);
}

}  // namespace kvd::server
