#include "server/observability/audit/audit_log.h"

#include <utility>

#include "absl/strings/str_format.h"
#include "absl/time/time.h"
#include "base/json_text.h"
#include "base/log.h"
#include "base/strings.h"
#include "server/gate/gate.h"

namespace kvd::server {
namespace {

constexpr size_t kQueuedLines = 4096;
constexpr base::Nanos kWriteInterval = std::chrono::milliseconds(10);
// How often the log says how many lines were dropped.
constexpr base::Nanos kDropsInterval = std::chrono::seconds(1);
constexpr size_t kFactsBytes = 1000;
constexpr size_t kNameBytes = 128;

// Recorded without what it is about.
constexpr ApiMethod kUnknownMethod = {"", "", {}, ApiMethod::Effect::kWrite};

void AppendMember(std::string_view name, std::string_view text, std::string& out) {
  if (text.empty()) return;
  base::StrAppend(&out, ",\"", name, "\":\"");
  base::AppendJsonText(out, text, kNameBytes);
  out.push_back('"');
}

bool IsRefusal(net::StatusCode code) {
  return code == net::StatusCode::kPermissionDenied || code == net::StatusCode::kUnauthenticated;
}

std::string TimeText(base::Nanos time) {
  return absl::FormatTime("%Y-%m-%dT%H:%M:%E6SZ", absl::FromUnixNanos(time.count()), absl::UTCTimeZone());
}

}  // namespace

absl::StatusOr<std::unique_ptr<AuditLog>> AuditLog::Open(const std::string& path, Requests requests,
                                                         const Gate& gate, const net::MethodTable& methods,
                                                         base::Executor& writer) {
  std::unique_ptr<AuditLog> log(new AuditLog(path, requests, gate, methods, writer));
  if (absl::Status opened = log->file_.Open(); !opened.ok()) return opened;
  log->WriteSoon();
  return log;
}

AuditLog::AuditLog(const std::string& path, Requests requests, const Gate& gate,
                   const net::MethodTable& methods, base::Executor& writer)
    : requests_(requests), gate_(gate), writer_(writer), lines_(kQueuedLines), file_(path) {
  for (const net::GrpcMethod* method : methods.List()) {
    const ApiMethod* row = FindApiMethod(method->name);
    methods_.emplace(method, row == nullptr ? &kUnknownMethod : row);
  }
}

AuditLog::~AuditLog() {
  drops_reported_at_ = base::Nanos(0);
  WriteLines();
}

const ApiMethod* AuditLog::Find(const net::GrpcMethod& method) const {
  const auto it = methods_.find(&method);
  return it == methods_.end() || it->second->effect == ApiMethod::Effect::kUnrecorded ? nullptr : it->second;
}

bool AuditLog::IsRecorded(ObservedRequest& request) const {
  return requests_ == Requests::kAll || request.IsWrite();
}

template <typename F>
void AuditLog::Add(std::string_view event, std::string_view method, std::string_view user,
                   const net::CallContext& context, F append) {
  const bool added = lines_.Add([&](Line& line) {
    line.time = writer_.clock().Wall();
    std::string& text = line.text;
    text.clear();
    AppendMember("event", event, text);
    AppendMember("method", method, text);
    AppendMember("user", user, text);
    AppendMember("client", context.peer(), text);
    append(text);
  });
  if (!added) dropped_.fetch_add(1, std::memory_order_relaxed);
}

// The user is looked up before the handler runs, because the call itself may end the user's token, for example
// if it disables authentication.
void AuditLog::OnStart(const net::GrpcMethod& method, const net::CallContext& context,
                       std::string_view request) {
  const ApiMethod* audited = Find(method);
  if (audited == nullptr) return;
  ObservedRequest observed(*audited, request);
  if (!IsRecorded(observed)) return;
  std::string user = gate_.CallerOf(context).user;
  if (method.kind != net::GrpcMethod::Kind::kUnary) {
    Add("start", method.name, user, context, [&](std::string& text) {
      text.append(",\"request\":{");
      AppendFacts(observed, kFactsBytes, text);
      text.push_back('}');
    });
  }
  if (context.note() != nullptr) *context.note() = std::move(user);
}

void AuditLog::OnFinish(const net::FinishedCall& call) {
  const ApiMethod* audited = Find(call.method);
  if (audited == nullptr) return;
  ObservedRequest observed(*audited, call.request);
  if (!IsRefusal(call.code) && !IsRecorded(observed)) return;
  const std::string* note = call.context.note();
  std::string looked_up;
  if (note == nullptr || note->empty()) {
    looked_up = gate_.CallerOf(call.context).user;
    note = &looked_up;
  }
  const bool unary = call.method.kind == net::GrpcMethod::Kind::kUnary;
  Add(unary ? "" : "end", call.method.name, *note, call.context, [&](std::string& text) {
    text.append(",\"request\":{");
    AppendFacts(observed, kFactsBytes, text);
    base::StrAppend(&text, "},\"code\":\"", net::CodeName(call.code), "\"");
    const auto micros = std::chrono::duration_cast<std::chrono::microseconds>(call.duration).count();
    absl::StrAppendFormat(&text, ",\"ms\":%d.%03d", micros / 1000, micros % 1000);
  });
}

void AuditLog::OnWatch(const net::CallContext& context, const Caller& caller, const base::KeyInterval& keys,
                       Error refused) {
  const auto code = static_cast<net::StatusCode>(ErrorCode(refused));
  if (requests_ == Requests::kWrites && !IsRefusal(code)) return;
  Add("watch", context.method(), caller.user, context, [&](std::string& text) {
    text.append(",\"request\":{");
    AppendKeys(keys, text);
    base::StrAppend(&text, "},\"code\":\"", net::CodeName(code), "\"");
  });
}

void AuditLog::WriteSoon() {
  writer_.PostAfter(kWriteInterval, [this] {
    WriteLines();
    WriteSoon();
  });
}

void AuditLog::WriteLines() {
  const auto append = [this](Line& line) {
    std::string whole = base::StrCat("{\"ts\":\"", TimeText(line.time), "\"", line.text, "}\n");
    file_.Append(whole);
  };
  while (file_.HasRoom() && lines_.Take(append)) {
  }
  if (file_.HasRoom()) AppendDropped();
  if (!file_.empty()) NoteResult(file_.Write());
}

void AuditLog::AppendDropped() {
  const uint64_t dropped = dropped_.load(std::memory_order_relaxed);
  const base::Nanos now = writer_.clock().Monotonic();
  if (dropped == dropped_reported_ || now - drops_reported_at_ < kDropsInterval) return;
  drops_reported_at_ = now;
  file_.Append(base::StrCat("{\"ts\":\"", TimeText(writer_.clock().Wall()),
                            "\",\"dropped\":", dropped - dropped_reported_, "}\n"));
  dropped_reported_ = dropped;
}

// Says in the member's own log when lines cannot be written, and when they can again.
void AuditLog::NoteResult(const absl::Status& result) {
  if (result.ok() != failing_) return;
  failing_ = !result.ok();
  if (failing_) {
    KVD_LOG(kWarn, "cannot write the audit log; lines wait, and are dropped when there are too many",
            {"error", result});
  } else {
    KVD_LOG(kInfo, "the audit log is written again");
  }
}

}  // namespace kvd::server
