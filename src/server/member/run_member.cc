#include "server/member/run_member.h"

#include <google/protobuf/stubs/common.h>
#include <poll.h>
#include <signal.h>
#include <string.h>
#include <sys/eventfd.h>
#include <sys/prctl.h>
#include <sys/signalfd.h>
#include <unistd.h>

#include <algorithm>
#include <atomic>
#include <cerrno>
#include <cstdio>
#include <memory>
#include <string>

#include "absl/synchronization/mutex.h"
#include "base/check.h"
#include "base/log.h"
#include "base/strings.h"
#include "server/bootstrap/bootstrap.h"
#include "server/config/input_text.h"
#include "server/config/kubeadm.h"
#include "server/config/sd_notify.h"
#include "server/member/descriptors.h"
#include "server/member/member_server.h"
#include "server/member/memory_shares.h"
#include "server/member/part_options.h"
#include "server/membership/peers_file.h"
#include "server/start/config_check.h"

// Protobuf 22 has replaced this header by Abseil's logging.
#if GOOGLE_PROTOBUF_VERSION < 4022000
#include <google/protobuf/stubs/logging.h>
#else
#include "absl/log/globals.h"
#endif

namespace kvd::server {
namespace {

// Protobuf writes a line to stderr for each string of a client that is not UTF-8.
void SilenceProtobuf() {
#if GOOGLE_PROTOBUF_VERSION < 4022000
  google::protobuf::SetLogHandler(nullptr);
#else
  absl::SetMinLogLevel(absl::LogSeverityAtLeast::kFatal);
#endif
}

bool IsTerminal(const std::string& output) {
  if (output == "stdout") return isatty(STDOUT_FILENO) == 1;
  return (output == "default" || output == "stderr") && isatty(STDERR_FILENO) == 1;
}

absl::Status InitLoggingFrom(const ParseResult& parsed) {
  base::LogOptions log = LogOptionsOf(parsed.config);
  // Programs that start `etcd` read its JSON, and some of them give it a pseudo-terminal.
  const bool keeps_format =
      parsed.Given("log-format") || std::string_view(program_invocation_short_name) == "etcd";
  if (!keeps_format && std::all_of(log.outputs.begin(), log.outputs.end(), IsTerminal)) {
    log.format = base::LogOptions::Format::kText;
  }
  return base::InitLogging(log);
}

// Whoever has started the member at a terminal sees why it exits, also if the log goes to a file.
void LogCauseOfExit(const Config& config, std::string_view error) {
  std::string cause = WithoutUrlPasswords(std::string(error));
  const bool advises_command = cause.find("`kv") != std::string::npos;
  if (advises_command && IsUnderKubeadm()) base::StrAppend(&cause, ". ", kKubeadmAdvice);
  KVD_LOG(kFatal, cause);
  SdNotify("STATUS=" + cause.substr(0, cause.find('\n'))).IgnoreError();
  if (IsTerminal("stderr") &&
      std::none_of(config.log_outputs.begin(), config.log_outputs.end(), IsTerminal)) {
    std::fputs(base::StrCat("kvd: ", cause, "\n").c_str(), stderr);
  }
}

void LogExitAfterRemoval() {
  constexpr char kCause[] = "stopped, because the member has been permanently removed from the cluster";
  KVD_LOG(kWarn, kCause,
          {"advice", "take its address out of the clients' endpoints; it can only return as a new member"});
  SdNotify(base::StrCat("STATUS=", kCause)).IgnoreError();
}

void LogPage(const Config& config) {
  if (!config.enable_grpc_gateway) return;
  const Urls& urls =
      config.listen_client_http_urls.empty() ? config.listen_client_urls : config.listen_client_http_urls;
  for (Url url : urls) {
    if (url.IsUnix()) continue;
    if (url.Hostname() == "0.0.0.0" || url.Hostname() == "::")
      url.host = base::StrCat("localhost:", url.Port());
    KVD_LOG(kInfo, "serving the status page", {"url", url.ToString() + "/ui"});
    return;
  }
}

void Log(base::LogLevel level, const Notice& notice) {
  if (!base::LogEnabled(level)) return;
  const std::string caller = base::log_internal::Caller("member/run_member.cc", __LINE__);
  auto field = [&notice](size_t i) {
    return base::LogField(notice.fields[i].first, notice.fields[i].second);
  };
  // The log takes a list of fixed length; no notice has more than three fields.
  switch (notice.fields.size()) {
    case 0:
      return base::LogLine(level, caller, notice.message, {});
    case 1:
      return base::LogLine(level, caller, notice.message, {field(0)});
    case 2:
      return base::LogLine(level, caller, notice.message, {field(0), field(1)});
    default:
      return base::LogLine(level, caller, notice.message, {field(0), field(1), field(2)});
  }
}

// What ends the member: SIGTERM or SIGINT, which are blocked and taken from a descriptor, or its own end.
class StopEvents {
 public:
  StopEvents() {
    sigset_t signals;
    sigemptyset(&signals);
    for (int s : {SIGTERM, SIGINT}) sigaddset(&signals, s);
    pthread_sigmask(SIG_BLOCK, &signals, nullptr);
    signal_fd_ = signalfd(-1, &signals, SFD_CLOEXEC);
    end_fd_ = eventfd(0, EFD_CLOEXEC);
    KVD_CHECK(signal_fd_ >= 0 && end_fd_ >= 0, "a new process has free descriptors");
  }
  ~StopEvents() {
    close(signal_fd_);
    close(end_fd_);
  }
  StopEvents(const StopEvents&) = delete;
  StopEvents& operator=(const StopEvents&) = delete;

  // Readable while a signal is pending.
  int signal_fd() const { return signal_fd_; }
  // The member has ended by itself. Any thread.
  void SetEnded() const { eventfd_write(end_fd_, 1); }
  // Whether one of the two comes within this time.
  bool Comes(std::chrono::milliseconds time) const {
    pollfd fds[] = {{signal_fd_, POLLIN, 0}, {end_fd_, POLLIN, 0}};
    return poll(fds, 2, static_cast<int>(time.count())) > 0;
  }
  // Blocks until one of the two has come. Returns the signal, or 0.
  int Wait() const {
    pollfd fds[] = {{signal_fd_, POLLIN, 0}, {end_fd_, POLLIN, 0}};
    while (poll(fds, 2, -1) < 0) KVD_CHECK(errno == EINTR, "both descriptors are open");
    signalfd_siginfo info{};
    if (fds[0].revents == 0 || read(signal_fd_, &info, sizeof(info)) != sizeof(info)) return 0;
    return static_cast<int>(info.ssi_signo);
  }

 private:
  int signal_fd_ = -1;
  int end_fd_ = -1;
};

void NotifyReady() {
  if (absl::Status notified = SdNotify("READY=1"); !notified.ok()) {
    KVD_LOG(kWarn, "failed to notify systemd for readiness", {"error", notified});
  }
  SdNotify("STATUS=").IgnoreError();
}

// Tells systemd why a member with data does not serve yet. Returns when it does, or is to stop.
void ReportWaitForQuorum(const Config& config, const StopEvents& stop, const std::atomic<bool>& ready) {
  if (!HasServiceManager()) return;
  while (!ready && !stop.Comes(std::chrono::seconds(2)) && !ready) {
    const absl::StatusOr<BootstrapEnvironment> network = SystemBootstrapEnvironment(config, stop.signal_fd());
    if (!network.ok()) return;
    std::string obstacle = "this member has no leader yet, or is catching up";
    for (const Member& member : ReadPeers(base::PosixFileSystem(), config.MemberDir())) {
      if (member.name == config.name || member.is_learner) continue;
      const absl::Status asked = network->fetch_cluster(member.peer_urls, std::chrono::seconds(1)).status();
      if (!asked.ok()) obstacle += "; " + DescribeSilence(config, "member \"" + member.name + "\"", asked);
    }
    if (!ready) network->report_wait(obstacle);
  }
  // The last report may have come after that of NotifyReady.
  if (ready) SdNotify("STATUS=").IgnoreError();
}

// Returns the exit code.
int RunUntilStopped(const Config& config, const DescriptorShares& descriptors, const StopEvents& stop,
                    int* signal_out) {
  std::atomic<bool> failed{false}, removed{false}, ready{false};
  std::string fatal;  // written before `failed` is set
  MemberServer::Options options;
  options.descriptors = descriptors;
  options.memory = PrepareMemory(config.memory_limit);
  options.cancel_fd = stop.signal_fd();
  options.on_ready = [&config, &ready] {
    ready = true;
    LogPage(config);
    NotifyReady();
  };
  options.on_end = [&](const absl::Status& why) {
    fatal = std::string(why.message());
    failed = !why.ok();
    removed = why.ok();
    stop.SetEnded();
  };
  absl::StatusOr<std::unique_ptr<MemberServer>> member = MemberServer::Start(config, options);
  if (!member.ok() && !absl::IsCancelled(member.status())) {
    LogCauseOfExit(config, base::FromAbsl(member.status().message()));
    return 1;
  }
  if (member.ok()) ReportWaitForQuorum(config, stop, ready);
  *signal_out = stop.Wait();
  if (*signal_out != 0) {
    KVD_LOG(kInfo, "received signal; shutting down", {"signal", strsignal(*signal_out)});
  }
  if (member.ok() && !(*member)->Stop()) {
    KVD_LOG(kWarn, "the archive does not respond; exiting without it", {"archive", config.backup_to});
    (void)member->release();  // its destructor would wait for the archive
    // exit() would destroy static objects that the blocked thread and the open database use.
    on_exit([](int code, void*) { _exit(code); }, nullptr);
  }
  // Only now, so that it is the last line of the log.
  if (failed && !fatal.empty()) LogCauseOfExit(config, fatal);
  if (failed) return 1;
  if (removed) {
    LogExitAfterRemoval();
  } else {
    KVD_LOG(kInfo, "closed kvd server");
  }
  return 0;
}

}  // namespace

base::LogOptions LogOptionsOf(const Config& config) {
  base::LogOptions log;
  base::ParseLogLevel(config.log_level, &log.level);
  log.outputs = config.log_outputs;
  if (config.log_format == "console") log.format = base::LogOptions::Format::kConsole;
  if (config.enable_log_rotation) {
    const LogRotation& rotation = config.log_rotation;
    log.rotate_bytes = static_cast<uint64_t>(rotation.max_size_mb) << 20;
    log.rotate_keep_files = static_cast<uint32_t>(rotation.max_backups);
    log.rotate_keep_days = static_cast<uint32_t>(rotation.max_age_days);
    log.rotate_compress = rotation.compress;
    log.rotate_local_time = rotation.local_time;
  }
  return log;
}

int RunMember(const ParseResult& parsed, int* signal_out) {
  *signal_out = 0;
  if (parsed.action == ParseResult::Action::kCheck) {
    return CheckConfig(parsed, [&parsed]() -> absl::StatusOr<DiskOptions> {
      const absl::StatusOr<DescriptorShares> descriptors = PrepareDescriptors();
      if (!descriptors.ok()) return descriptors.status();
      return DiskOptionsOf(parsed.config, *descriptors, ShareMemory(0));
    });
  }
  const StopEvents stop;  // before there is another thread, which would not have the signals blocked
  signal(SIGPIPE, SIG_IGN);
  // Programs that rotate logs send it. The audit log notices by itself that its file was renamed.
  if (!parsed.config.audit_log.empty()) signal(SIGHUP, SIG_IGN);
  // Debian's Abseil looks for deadlocks whenever a lock is taken unless this is set.
  absl::SetMutexDeadlockDetectionMode(absl::OnDeadlockCycle::kIgnore);
  // With huge pages, freed memory stays resident for as long as anything else in its 2 MiB is in use, and the
  // process can exceed --memory-limit. Kernels before 3.15 refuse the call.
  prctl(PR_SET_THP_DISABLE, 1, 0, 0, 0);
  SilenceProtobuf();

  if (absl::Status logging = InitLoggingFrom(parsed); !logging.ok()) {
    std::fputs(base::StrCat("kvd: cannot start logging: ", logging.message(), "\n").c_str(), stderr);
    return 1;
  }
  KVD_LOG(kInfo, "Running: ", {"args", parsed.arguments});
  for (const Notice& notice : parsed.infos) Log(base::LogLevel::kInfo, notice);
  for (const Notice& notice : parsed.warnings) Log(base::LogLevel::kWarn, notice);

  int code = 1;
  if (const auto descriptors = PrepareDescriptors(); descriptors.ok()) {
    code = RunUntilStopped(parsed.config, *descriptors, stop, signal_out);
  } else {
    LogCauseOfExit(parsed.config, base::FromAbsl(descriptors.status().message()));
  }
  base::FlushLogging();
  return code;
}

}  // namespace kvd::server
