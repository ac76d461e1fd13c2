#include "server/http/http_endpoints.h"

#include <utility>

#include "absl/algorithm/container.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "base/log.h"
#include "base/mutex.h"
#include "base/strings.h"
#include "net/front_door.h"

namespace kvd::server {
namespace {

constexpr int kOk = 200;
constexpr int kUnavailable = 503;
// Probes usually allow one second.
constexpr base::Nanos kHealthPatience = std::chrono::milliseconds(800);
constexpr base::Nanos kHealthPoll = std::chrono::milliseconds(100);

void Reply(net::HttpCall& call, int status, std::string_view type, std::string body) {
  net::HttpResponse response;
  response.status = status;
  response.headers.emplace_back("Content-Type", std::string(type));
  response.headers.emplace_back("X-Content-Type-Options", "nosniff");
  response.body = net::Message(std::move(body));
  call.Reply(std::move(response));
}

}  // namespace

// The results of one request, in the order of its checks.
struct HttpEndpoints::Round {
  base::Mutex mutex;
  std::vector<std::string> names;  // immutable
  std::vector<std::string> failures ABSL_GUARDED_BY(mutex);
  size_t waiting ABSL_GUARDED_BY(mutex) = 0;

  // Lists every check if one has failed, or if `verbose`.
  std::string Text(bool verbose, bool* failed) const ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex) {
    std::string lines;
    *failed = false;
    for (size_t i = 0; i < names.size(); ++i) {
      bool bad = !failures[i].empty();
      *failed = *failed || bad;
      lines += bad ? absl::StrCat("[-]", names[i], " failed: ", failures[i], "\n")
                   : absl::StrCat("[+]", names[i], " ok\n");
    }
    if (*failed) return absl::StrCat(lines, "\n");
    return verbose ? absl::StrCat(lines, "ok\n") : "ok\n";
  }
};

void HttpEndpoints::Register(net::FrontDoor& door) {
  RegisterHealth(door);
  door.RegisterHttp("GET", "/version", [this](std::shared_ptr<net::HttpCall> call) {
    Reply(*call, kOk, "application/json", gate_.cluster().VersionJson());
  });
}

void HttpEndpoints::RegisterVariables(net::FrontDoor& door, uint64_t descriptor_limit) {
  door.RegisterHttp("GET", "/debug/vars", [this, descriptor_limit](std::shared_ptr<net::HttpCall> call) {
    Reply(*call, kOk, "application/json; charset=utf-8",
          absl::StrCat("{\n\"file_descriptor_limit\": ", descriptor_limit,
                       ",\n\"raft.status\": ", gate_.maintenance().RaftStatusJson(), "\n}\n"));
  });
}

void HttpEndpoints::RegisterHealth(net::FrontDoor& door) {
  door.RegisterHttp("GET", "/health",
                    [this](std::shared_ptr<net::HttpCall> call) { Health(std::move(call)); });
  // /livez does not check the disk: orchestrators restart a member that fails it, which makes no disk faster.
  RegisterChecks(door, "/livez", {{"serializable_read", &HttpEndpoints::CheckSerializable}});
  RegisterChecks(door, "/readyz",
                 {{"data_corruption", &HttpEndpoints::CheckCorruption},
                  {"serializable_read", &HttpEndpoints::CheckSerializable},
                  {"linearizable_read", &HttpEndpoints::CheckLinearizable, &HttpEndpoints::CheckWholeRead},
                  {"non_learner", &HttpEndpoints::CheckNonLearner},
                  {"log_sync", &HttpEndpoints::CheckLogSync},
                  {"lease_renewal", &HttpEndpoints::CheckRenewal}});
}

void HttpEndpoints::ReplyHealth(net::HttpCall& call, std::string_view reason) {
  const bool healthy = reason.empty();
  metrics_.CountHealth(healthy);
  Reply(call, healthy ? kOk : kUnavailable, "application/json",
        absl::StrCat("{\"health\":\"", healthy ? "true" : "false", "\",\"reason\":\"", base::ToAbsl(reason),
                     "\"}\n"));
}

void HttpEndpoints::Health(std::shared_ptr<net::HttpCall> call) {
  std::vector<std::string> excluded = call->request().Query("exclude");
  bool serializable = absl::c_linear_search(call->request().Query("serializable"), "true");
  const MemberHealth health = gate_.maintenance().Health();
  for (AlarmType alarm : {AlarmType::kNoSpace, AlarmType::kCorrupt}) {
    const bool raised = alarm == AlarmType::kNoSpace ? health.no_space : health.corrupt;
    if (!raised || absl::c_linear_search(excluded, AlarmName(alarm))) continue;
    return ReplyHealth(*call, absl::StrCat("ALARM ", base::ToAbsl(AlarmName(alarm))));
  }
  if (serializable) {
    return CheckSerializable([this, call](std::string failure) {
      ReplyHealth(*call, failure.empty() ? "" : absl::StrCat("RANGE ERROR:", failure));
    });
  }
  if (!health.has_leader) return ReplyHealth(*call, "RAFT NO LEADER");
  if (!health.log_failure.empty()) return ReplyHealth(*call, health.log_failure);
  if (!health.leader_failure.empty()) return ReplyHealth(*call, health.leader_failure);
  CheckLinearizable([this, call](std::string failure) {
    ReplyHealth(*call, failure.empty() ? "" : absl::StrCat("RANGE ERROR:", failure));
  });
}

void HttpEndpoints::RegisterChecks(net::FrontDoor& door, const std::string& path, std::vector<Check> checks) {
  const std::string type = path.substr(1);
  for (const Check& check : checks) {
    std::string one = absl::StrCat(path, "/", check.name);
    door.RegisterHttp("GET", one, [this, type, check](std::shared_ptr<net::HttpCall> call) {
      RunChecks(call, type, {{check.name, check.alone != nullptr ? check.alone : check.run}});
    });
  }
  door.RegisterHttp(
      "GET", path, [this, type, checks = std::move(checks)](std::shared_ptr<net::HttpCall> call) {
        std::vector<std::string> excluded = call->request().Query("exclude");
        std::vector<Check> wanted;
        for (const Check& check : checks) {
          auto it = std::find(excluded.begin(), excluded.end(), check.name);
          if (it == excluded.end()) {
            wanted.push_back(check);
          } else {
            excluded.erase(it);
          }
        }
        if (!excluded.empty() && exclude_log_.Allow(call->executor().clock().Monotonic())) {
          const std::string names = absl::StrJoin(excluded, ",").substr(0, net::LogLimit::kMaxTextBytes);
          KVD_LOG(kWarn, "some health checks cannot be excluded", {"missing-health-checks", names});
        }
        RunChecks(call, type, wanted);
      });
}

void HttpEndpoints::RunChecks(const std::shared_ptr<net::HttpCall>& call, const std::string& type,
                              const std::vector<Check>& checks) {
  auto round = std::make_shared<Round>();
  for (const Check& check : checks) round->names.push_back(check.name);
  {
    base::MutexLock lock(round->mutex);
    round->failures.resize(checks.size());
    round->waiting = checks.size() + 1;  // one for this function itself
  }
  bool verbose = !call->request().Query("verbose").empty();
  auto finish = [this, round, call, type, verbose](size_t at, std::string failure) {
    if (at < round->names.size()) metrics_.CountCheck(type, round->names[at], failure.empty());
    std::string text;
    bool failed = false;
    {
      base::MutexLock lock(round->mutex);
      if (at < round->failures.size()) round->failures[at] = std::move(failure);
      if (--round->waiting > 0) return;
      text = round->Text(verbose, &failed);
    }
    Reply(*call, failed ? kUnavailable : kOk, "text/plain; charset=utf-8", std::move(text));
  };
  for (size_t i = 0; i < checks.size(); ++i) {
    (this->*checks[i].run)([finish, i](std::string failure) { finish(i, std::move(failure)); });
  }
  finish(checks.size(), "");
}

void HttpEndpoints::CheckCorruption(Verdict done) {
  done(gate_.maintenance().Health().corrupt ? "alarm activated: CORRUPT" : "");
}

// Reads keys only, which are in memory: a disk that does not respond must not make this wait.
void HttpEndpoints::CheckSerializable(Verdict done) {
  storage::OpResult result;
  storage::RangeArgs args;
  args.key = "a";
  args.keys_only = true;
  done(std::string(ErrorText(gate_.keys().Range(gate_.OwnIdentity(), args, &result))));
}

// The end of a read that is under way. Its first result counts.
struct HttpEndpoints::Read {
  void End(std::string_view failure) {
    if (!has_ended.exchange(true)) std::exchange(done, nullptr)(std::string(failure));
  }

  Verdict done;
  bool may_be_late = false;
  std::atomic<bool> has_ended{false};
};

// On slow shared storage a whole read would outlast the probe on all members, although all of them serve.
void HttpEndpoints::CheckLinearizable(Verdict done) {
  StartRead(/*may_be_late=*/true, std::move(done));
}

// A caller may rely on the member being up to date afterwards, as a backup of a learner does.
void HttpEndpoints::CheckWholeRead(Verdict done) {
  StartRead(/*may_be_late=*/false, std::move(done));
}

void HttpEndpoints::StartRead(bool may_be_late, Verdict done) {
  if (gate_.phase() != Gate::Phase::kServing) {
    const bool catches_up =
        gate_.maintenance().Health().has_leader && gate_.phase() != Gate::Phase::kOutOfService;
    return done(std::string(catches_up ? "the member is catching up" : ErrorText(gate_.Refusal())));
  }
  if (gate_.maintenance().Health().cut_off) return done(std::string(ErrorText(Error::kNoLeader)));
  const auto read = std::make_shared<Read>();
  read->done = std::move(done);
  read->may_be_late = may_be_late;
  gate_.LinearizableRead([read](Error error) { read->End(ErrorText(error)); });
  gate_.timers().PostAfter(kHealthPatience, [this, read] { CheckLateRead(read); });
}

void HttpEndpoints::CheckLateRead(const std::shared_ptr<Read>& read) {
  if (read->has_ended) return;
  if (gate_.phase() != Gate::Phase::kServing) return read->End(ErrorText(gate_.Refusal()));
  const MemberHealth health = gate_.maintenance().Health();
  if (!health.disk_failure.empty()) return read->End(health.disk_failure);
  if (health.waits_for_disk && std::exchange(read->may_be_late, false))
    gate_.maintenance().ConfirmLeader([read](Error error) { read->End(ErrorText(error)); });
  gate_.timers().PostAfter(kHealthPoll, [this, read] { CheckLateRead(read); });
}

void HttpEndpoints::CheckNonLearner(Verdict done) {
  done(gate_.maintenance().Health().is_learner ? "not supported for learner" : "");
}

// etcd has neither of these checks.
void HttpEndpoints::CheckLogSync(Verdict done) {
  done(gate_.maintenance().Health().log_failure);
}

void HttpEndpoints::CheckRenewal(Verdict done) {
  done(std::string(gate_.maintenance().Health().leader_failure));
}

}  // namespace kvd::server
