#include "embed/log.h"

#include <grpc/support/log.h>
#include <grpcpp/grpcpp.h>

#include <mutex>
#include <optional>
#include <utility>

#include "base/log.h"
#include "base/log_handler.h"
#include "client/connection.h"
#include "client/program_signals.h"
#include "kvd/log.h"
#include "server/member/run_member.h"

namespace kvd {
namespace {

static_assert(static_cast<int>(LogLevel::kWarning) == static_cast<int>(base::LogLevel::kWarn) &&
              static_cast<int>(LogLevel::kFatal) == static_cast<int>(base::LogLevel::kFatal));

struct ProcessLog {
  // Never destroyed, because members may log until the process ends.
  static ProcessLog& Get() {
    static auto* const log = new ProcessLog;
    return *log;
  }

  std::mutex mutex;
  base::LogLevel level = base::LogLevel::kWarn;
  std::optional<base::LogOptions> opened;

  std::mutex handler_mutex;
  std::function<void(const LogRecord&)> handler;
};

void CallLogHandler(base::LogLevel level, std::string_view message, std::string_view json) {
  ProcessLog& log = ProcessLog::Get();
  const std::lock_guard lock(log.handler_mutex);
  if (log.handler) log.handler({static_cast<LogLevel>(level), message, json});
}

Status ApplyLogSettings(const server::ParseResult& settings) {
  ProcessLog& log = ProcessLog::Get();
  const std::lock_guard lock(log.mutex);
  base::LogOptions wanted = server::LogOptionsOf(settings.config);
  if (!settings.Given("log-level")) wanted.level = log.level;
  const bool is_open =
      log.opened && log.opened->outputs == wanted.outputs && log.opened->format == wanted.format;
  if ((settings.Given("log-outputs") || settings.Given("log-format")) && !is_open) {
    if (const absl::Status opened = base::InitLogging(wanted); !opened.ok()) return embed::FromAbsl(opened);
    log.opened = wanted;
  }
  log.level = wanted.level;
  base::SetLogLevel(log.level);
  return {};
}

}  // namespace

void SetLogLevel(LogLevel level) {
  ProcessLog& log = ProcessLog::Get();
  const std::lock_guard lock(log.mutex);
  log.level = static_cast<base::LogLevel>(level);
  base::SetLogLevel(log.level);
}

void SetLogHandler(std::function<void(const LogRecord&)> handler) {
  embed::SetOwnLogHandler(embed::WithHandlersSignals(std::move(handler)));
}

void embed::SetOwnLogHandler(std::function<void(const LogRecord&)> handler) {
  ProcessLog& log = ProcessLog::Get();
  const std::lock_guard lock(log.handler_mutex);
  log.handler.swap(handler);
  base::SetLogHandler(log.handler ? &CallLogHandler : nullptr);
#if !defined(GRPC_CPP_VERSION_MINOR) || GRPC_CPP_VERSION_MINOR < 65  // later versions log through Abseil
  // gRPC writes each failed handshake to stderr. The error of the call has the cause.
  const gpr_log_func pass_on = [](gpr_log_func_args* line) { KVD_LOG(kDebug, line->message); };
  gpr_set_log_function(log.handler ? pass_on : nullptr);
#endif
}

Status embed::SetUpLog(const server::ParseResult& settings) {
  if (Status applied = ApplyLogSettings(settings); !applied.ok()) return applied;
  for (const server::Notice& warning : settings.warnings) KVD_LOG(kWarn, warning.ToString());
  return {};
}

}  // namespace kvd
