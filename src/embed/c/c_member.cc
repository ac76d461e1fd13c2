// The C functions that start members and connect clients, and those for the whole process.
#include <sys/socket.h>

#include <algorithm>
#include <cstdio>
#include <string>
#include <string_view>
#include <thread>
#include <utility>

#include "base/threads.h"
#include "client/program_signals.h"
#include "embed/c/c_arguments.h"
#include "embed/c/c_call.h"
#include "embed/c/c_handles.h"
#include "embed/log.h"

using kvd::embed::CArguments;
using kvd::embed::FromC;
using kvd::embed::ToC;

namespace {

// For work that blocks. `work` takes CallOptions.
template <typename Work>
kvd_call* OnNewThread(int64_t timeout_ms, Work work) {
  auto* call = new kvd_call;
  const kvd::base::SignalsBlocked blocked;
  std::thread([ending = call->ending, run = std::optional(std::move(work)),
               limit =
                   kvd::CallOptions{kvd::embed::TimeoutFromC(timeout_ms), call->stop.get_token()}]() mutable {
    auto result = (*run)(limit);
    run.reset();  // the program may exit once it has the result
    ending->Finish(std::move(result));
  }).detach();
  return call;
}

kvd::Result<kvd_more_options> MoreFromC(const kvd_more_options* more) {
  if (more == nullptr) return kvd_more_options{};
  if (more->size != sizeof *more)
    return kvd::Status(kvd::Code::kInvalidArgument, "size must be sizeof(kvd_more_options)");
  return *more;
}

// For work on the directory of a stopped member. `work` takes Member::Options.
template <typename Work>
kvd_call* OnStoppedMember(const kvd_member_options* options, const kvd_more_options* more, int64_t timeout_ms,
                          Work work) {
  const kvd::Result<kvd_more_options> further = MoreFromC(more);
  if (!further.ok()) return kvd::embed::EndedCall(further.status());
  CArguments arguments;
  kvd::Member::Options member = arguments.MemberOptions(options);
  if (!arguments.status().ok()) return kvd::embed::EndedCall(arguments.status());
  member.join_urls = FromC(further->join_urls, further->join_url_count);
  return OnNewThread(
      timeout_ms, [target = std::move(member), run = std::move(work)](const kvd::CallOptions& call) mutable {
        target.start_timeout = call.timeout;
        target.stop = call.stop;
        return run(target);
      });
}

}  // namespace

const char* kvd_version(void) {
  return KVD_VERSION_STRING;
}

const char* kvd_member_client_url(const kvd_member* member) {
  return member->client_url.c_str();
}

const char* kvd_member_peer_url(const kvd_member* member) {
  return member->peer_url.c_str();
}

kvd_call* kvd_wait_ready(kvd_member* member, int64_t timeout_ms) {
  return OnNewThread(timeout_ms, std::bind_front(&kvd::Member::WaitReady, member->member));
}

kvd_call* kvd_leave(kvd_member* member, int64_t timeout_ms) {
  return OnNewThread(timeout_ms, std::bind_front(&kvd::Member::Leave, member->member));
}

kvd_call* kvd_start_member(const kvd_member_options* options, int64_t timeout_ms) {
  return kvd_start_member_with(options, nullptr, timeout_ms);
}

kvd_call* kvd_start_member_with(const kvd_member_options* options, const kvd_more_options* more,
                                int64_t timeout_ms) {
  const kvd::Result<kvd_more_options> further = MoreFromC(more);
  if (!further.ok()) return kvd::embed::EndedCall(further.status());
  CArguments arguments;
  kvd::Member::Options member = arguments.MemberOptions(options);
  member.shared = further->shared != 0;
  member.wait = further->no_wait == 0;
  member.join_urls = FromC(further->join_urls, further->join_url_count);
  member.prefix = FromC(further->prefix);
  if (further->on_leader != nullptr) {
    member.on_leader = [report = further->on_leader,
                        context = further->context](const kvd::LeaderChange& change) {
      report(change.leader_id, change.is_leader ? 1 : 0, context);
    };
  }
  return arguments.Begin(timeout_ms, [&](const kvd::CallOptions& call) {
    member.start_timeout = call.timeout;
    member.stop = call.stop;
    return kvd::Member::StartAsync(std::move(member));
  });
}

kvd_call* kvd_restore(const char* snapshot, const kvd_member_options* options, int64_t bump_revision,
                      int skip_hash_check, int64_t timeout_ms) {
  kvd::RestoreOptions restore{.skip_hash_check = skip_hash_check != 0};
  if (bump_revision != -1) restore.bump_revision = bump_revision;
  return OnStoppedMember(options, nullptr, timeout_ms,
                         [path = FromC(snapshot), restore](const kvd::Member::Options& member) {
                           return kvd::Member::Restore(path, member, restore);
                         });
}

kvd_call* kvd_fail_over(const kvd_member_options* options, const kvd_more_options* more, int64_t timeout_ms) {
  return OnStoppedMember(options, more, timeout_ms, &kvd::Member::FailOver);
}

kvd_call* kvd_take_back(const kvd_member_options* options, const kvd_more_options* more, int64_t timeout_ms) {
  return OnStoppedMember(options, more, timeout_ms, &kvd::Member::TakeBack);
}

kvd_call* kvd_recover(const char* source, const kvd_member_options* options, const kvd_more_options* more,
                      int64_t to_revision, const char* to_time, const char* timeline, int64_t timeout_ms) {
  kvd::RecoverOptions recover{.to_time = FromC(to_time), .timeline = FromC(timeline)};
  if (to_revision != 0) recover.to_revision = to_revision;
  return OnStoppedMember(options, more, timeout_ms,
                         [from = FromC(source), recover](const kvd::Member::Options& member) {
                           return kvd::Member::Recover(from, member, recover);
                         });
}

int kvd_open_client(const kvd_client_options* options, kvd_client** client) {
  return kvd_open_client_with(options, nullptr, client);
}

int kvd_open_client_with(const kvd_client_options* options, const kvd_more_options* more,
                         kvd_client** client) {
  const kvd::Result<kvd_more_options> further = MoreFromC(more);
  if (!further.ok()) return kvd::embed::ReportToC(further.status());
  const kvd_client_options given = options != nullptr ? *options : kvd_client_options{};
  auto connected = kvd::Client::Connect({.endpoints = FromC(given.endpoints, given.endpoint_count),
                                         .user = FromC(given.user),
                                         .password = FromC(given.password),
                                         .authority = FromC(given.ca_pem),
                                         .certificate = FromC(given.certificate_pem),
                                         .key = FromC(given.key_pem),
                                         .ca_file = FromC(given.tls.ca),
                                         .certificate_file = FromC(given.tls.certificate),
                                         .key_file = FromC(given.tls.key),
                                         .server_name = FromC(further->server_name),
                                         .prefix = std::string(FromC(further->prefix))});
  if (!connected.ok()) return kvd::embed::ReportToC(connected.status());
  kvd::Client* raw = connected->get();
  *client = new kvd_client{raw, *std::move(connected)};
  return KVD_OK;
}

void kvd_close_client(kvd_client* client) {
  client->client->Close();
}

void kvd_set_log_level(int level) {
  kvd::SetLogLevel(static_cast<kvd::LogLevel>(std::clamp<int>(level, KVD_LOG_DEBUG, KVD_LOG_FATAL)));
}

void kvd_set_log_handler(void (*handler)(int level, kvd_bytes message, kvd_bytes json, void* context),
                         void* context) {
  if (handler == nullptr) return kvd::SetLogHandler(nullptr);
  kvd::SetLogHandler([handler, context](const kvd::LogRecord& record) {
    handler(static_cast<int>(record.level), ToC(record.message), ToC(record.json), context);
  });
}

void kvd_set_log_socket(int fd) {
  kvd::embed::NoteHandlersSignalMask();
  kvd::embed::SetOwnLogHandler([fd](const kvd::LogRecord& record) {
    std::string_view line = record.json;
    if (line.ends_with('\n')) line.remove_suffix(1);
    // The process ends after a fatal line, before the other side can read it.
    if (record.level != kvd::LogLevel::kFatal &&
        send(fd, line.data(), line.size(), MSG_DONTWAIT | MSG_NOSIGNAL) >= 0) {
      return;
    }
    std::fprintf(stderr, "%.*s\n", static_cast<int>(line.size()), line.data());
  });
}

void kvd_run_log_handler(void (*handler)(void* context), void* context) {
  const kvd::embed::ProgramSignals signals(kvd::embed::HandlersSignalMask());
  handler(context);
}

void kvd_on_fatal_error(void (*handler)(const char* what, void* context), void* context) {
  if (handler == nullptr) return kvd::Member::OnFatalError(nullptr);
  kvd::Member::OnFatalError([handler, context](const std::string& what) { handler(what.c_str(), context); });
}
