// The audit log: who has requested what, from where, and with which result. Each line is a JSON object:
//
//   {"ts":"2026-12-17T21:30:08.123456Z","method":"/etcdserverpb.KV/Put","user":"alice",
//    "client":"10.0.0.7:40122","request":{"key":"app/x"},"code":"OK","ms":0.52}
//
// A call has one line, when it has ended. A call with a stream of requests or responses has two, with "event":
// "start" and "end". A watch stream also has one for each watch that the client creates, "event":"watch".
// request_facts.h says what "request" contains.
//
// Requests never wait for the log: their threads put lines into a bounded queue, and `writer` writes them. If
// the queue is full, lines are dropped, and a later line says how many: {"ts":…,"dropped":17}. If the file was
// renamed or removed, the next line goes to a new one.
//
// Threads: OnStart and OnFinish are called on I/O threads (net/call_observer.h), OnWatch on any. The file is
// used on `writer`, which may therefore wait for the disk.
// Ownership: borrows the gate, and outlives the front door. `writer` is stopped before the AuditLog is
// destroyed; the destructor writes the last lines.
#pragma once

#include <atomic>
#include <cstdint>
#include <memory>
#include <string>
#include <string_view>

#include "absl/container/flat_hash_map.h"
#include "absl/status/statusor.h"
#include "base/executor.h"
#include "base/key_interval.h"
#include "base/slot_ring.h"
#include "common/errors/error.h"
#include "net/call_observer.h"
#include "net/method_table.h"
#include "server/observability/audit/audit_file.h"
#include "server/observability/audit/request_facts.h"

namespace kvd::server {

class Gate;
struct Caller;

class AuditLog final : public net::CallObserver {
 public:
  enum class Requests {
    kAll,     // but health checks
    kWrites,  // changes, logins, backups, and every request that is refused with PermissionDenied or
              // Unauthenticated
  };

  // `methods`: those that the log will observe, complete. Errors: kInvalidArgument if the file cannot be opened.
  static absl::StatusOr<std::unique_ptr<AuditLog>> Open(const std::string& path, Requests requests,
                                                        const Gate& gate, const net::MethodTable& methods,
                                                        base::Executor& writer);
  ~AuditLog() override;

  void OnStart(const net::GrpcMethod& method, const net::CallContext& context,
               std::string_view request) override;
  void OnFinish(const net::FinishedCall& call) override;
  // A client has asked for a watch of these keys. `refused`: why the caller may not read them.
  void OnWatch(const net::CallContext& context, const Caller& caller, const base::KeyInterval& keys,
               Error refused);

 private:
  struct Line {
    base::Nanos time{0};
    std::string text;  // everything after the time
  };

  AuditLog(const std::string& path, Requests requests, const Gate& gate, const net::MethodTable& methods,
           base::Executor& writer);

  const ApiMethod* Find(const net::GrpcMethod& method) const;
  bool IsRecorded(ObservedRequest& request) const;
  // Queues a line that `append` completes.
  template <typename F>
  void Add(std::string_view event, std::string_view method, std::string_view user,
           const net::CallContext& context, F append);
  void WriteSoon();
  void WriteLines();
  void AppendDropped();
  void NoteResult(const absl::Status& result);

  const Requests requests_;
  const Gate& gate_;
  base::Executor& writer_;
  absl::flat_hash_map<const net::GrpcMethod*, const ApiMethod*> methods_;
  base::SlotRing<Line> lines_;
  std::atomic<uint64_t> dropped_{0};

  // For `writer`.
  AuditFile file_;
  uint64_t dropped_reported_ = 0;
  base::Nanos drops_reported_at_{0};
  bool failing_ = false;
};

}  // namespace kvd::server
