#include "migrate/migrate_observer.h"

#include <algorithm>
#include <set>
#include <utility>

#include "absl/time/clock.h"
#include "base/steady_time.h"
#include "base/strings.h"
#include "commands/access.h"
#include "etcdserverpb/rpc.pb.h"
#include "go_format.h"
#include "grpc/health/v1/health.pb.h"
#include "members/member_changes.h"
#include "members/member_epoch.h"
#include "migrate/migrate_record.h"
#include "server/api/health_service.h"

namespace kvd::ctl {
namespace {

constexpr absl::Duration kNextComparison = absl::Seconds(1);
constexpr absl::Duration kCatchUp = absl::Milliseconds(50);
// A hash of all data reads all data.
constexpr absl::Duration kHashTimeout = absl::Minutes(10);
// Hashes differ during a compaction, which may end on the members at different times.
constexpr int kDifferences = 10;
constexpr absl::Duration kCompareTimeout = absl::Minutes(30);

absl::Status NoAnswer(const Status& status) {
  return absl::UnavailableError(ErrorText(status));
}

// Only kvd knows a service of this name. Members of etcd refuse the call.
ServerProgram AskProgram(Client& client, const std::string& url) {
  grpc::health::v1::HealthCheckRequest request;
  request.set_service(std::string(server::kKvdHealthService));
  grpc::health::v1::HealthCheckResponse response;
  const Status status = client.CallEndpoint(url, request, &response, absl::Seconds(5));
  if (status.ok()) return ServerProgram::kKvd;
  const bool answered = status.code() != Code::kUnavailable || IsErrorOfMember(status.message());
  return answered && status.code() != Code::kDeadlineExceeded ? ServerProgram::kEtcd
                                                              : ServerProgram::kUnknown;
}

etcdserverpb::RangeRequest HealthKey() {
  etcdserverpb::RangeRequest request;
  request.set_key("health");
  return request;
}

}  // namespace

absl::StatusOr<std::unique_ptr<MigrateObserver::Link>> MigrateObserver::Connect(
    const GlobalOptions& options) {
  auto link = std::make_unique<Link>();
  link->options = options;
  absl::StatusOr<std::unique_ptr<Client>> client = Client::Create(link->options);
  if (!client.ok()) return client.status();
  link->client = *std::move(client);
  return link;
}

absl::StatusOr<std::unique_ptr<MigrateObserver>> MigrateObserver::Create(const GlobalOptions& options) {
  absl::StatusOr<std::unique_ptr<Link>> link = Connect(options);
  if (!link.ok()) return link.status();
  return std::unique_ptr<MigrateObserver>(new MigrateObserver(*std::move(link)));
}

absl::StatusOr<MigrateState> MigrateObserver::Observe() {
  MigrateState state;
  etcdserverpb::MemberListResponse list;
  if (Status status = MemberChanges(client()).List(&list); !status.ok()) return NoAnswer(status);
  for (const etcdserverpb::Member& listed : list.members()) state.members.emplace_back().listed = listed;
  if (absl::Status status = ReadReplacement(&state); !status.ok()) return status;
  if (absl::Status status = ReadAlarms(&state); !status.ok()) return status;
  newest_term_ = 0;
  state.cluster_id = list.header().cluster_id();
  for (MigrateMember& member : state.members) {
    Ask({member.listed.clienturls().begin(), member.listed.clienturls().end()}, &member, &state);
  }
  if (absl::Status status = CheckReplacement(&state); !status.ok()) return status;
  // A member that has not started has not said yet where it serves clients. The call has the operator's
  // credentials, so it goes to the URLs of a record only after the check.
  const MigrateMember* successor = state.NewMember();
  for (MigrateMember& member : state.members) {
    if (&member != successor || !member.listed.clienturls().empty()) continue;
    const auto& urls = state.replacement->old.clienturls();
    Ask({urls.begin(), urls.end()}, &member, &state);
  }
  if (!state.refusal.empty()) state.replacement.reset();
  if (absl::Status status = LeaveReplacedMember(state); !status.ok()) return status;
  return state;
}

absl::Status MigrateObserver::ReadReplacement(MigrateState* state) {
  etcdserverpb::RangeRequest request;
  request.set_key(std::string(kReplacementKey));
  etcdserverpb::RangeResponse response;
  const Status status = client().Call(request, &response, Retry::kRead);
  if (!status.ok()) return NoAnswer(status);
  if (response.kvs_size() == 0) return absl::OkStatus();
  absl::StatusOr<Replacement> replacement = ReplacementFromJson(response.kvs(0).value());
  if (!replacement.ok()) {
    return absl::InvalidArgumentError(
        base::StrCat("the value of the key ", kReplacementKey, " is ", replacement.status().message()));
  }
  state->replacement = *std::move(replacement);
  record_revision_ = response.kvs(0).mod_revision();
  return absl::OkStatus();
}

absl::Status MigrateObserver::CheckReplacement(MigrateState* state) {
  if (!state->replacement.has_value()) return absl::OkStatus();
  const Replacement record = *state->replacement;
  const auto refuse = [&](const std::string& verdict) {
    state->refusal =
        base::StrCat("the key ", kReplacementKey, " records the replacement of ", DescribeRecord(record),
                     ", but ", verdict, " delete the key with `kvctl del ", kReplacementKey, "`");
    state->replacement.reset();
    return absl::OkStatus();
  };
  if (const std::string foreign = WhyRecordIsForeign(*state); !foreign.empty()) {
    return refuse(base::StrCat(foreign, ". A backup may have brought it here;"));
  }
  if (state->Find(record.old.id()) != nullptr || record_revision_ == trusted_revision_) Trust(record);
  if (!RestsOnRecord(*state) || trusted_.contains(ReplacementToJson(record))) return absl::OkStatus();
  std::string doubt = WhyRecordIsUnproven(*state);
  if (doubt.empty()) {
    const absl::StatusOr<std::string> role = FindOtherWriter();
    if (!role.ok()) return role.status();
    if (!role->empty()) doubt = base::StrCat("users with the role ", *role, " may write this key too");
  }
  if (!doubt.empty()) {
    return refuse(base::StrCat(doubt, ". If this member belongs to this cluster, add --trust-record=",
                               record_revision_, ". Otherwise"));
  }
  Trust(record);
  return absl::OkStatus();
}

absl::StatusOr<std::string> MigrateObserver::FindOtherWriter() {
  etcdserverpb::AuthStatusResponse auth;
  Status status = client().Call(etcdserverpb::AuthStatusRequest(), &auth, Retry::kRead);
  if (!status.ok()) return NoAnswer(status);
  if (!auth.enabled()) return "";
  etcdserverpb::AuthRoleListResponse roles;
  status = client().Call(etcdserverpb::AuthRoleListRequest(), &roles, Retry::kRead);
  if (!status.ok()) return NoAnswer(status);
  std::vector<AccessAnswer::Grant> grants;
  for (const std::string& role : roles.roles()) {
    if (role == "root") continue;
    etcdserverpb::AuthRoleGetRequest request;
    request.set_role(role);
    etcdserverpb::AuthRoleGetResponse response;
    status = client().Call(request, &response, Retry::kRead);
    if (!status.ok()) return NoAnswer(status);
    for (const authpb::Permission& permission : response.perm()) grants.push_back({role, permission});
  }
  AccessAnswer answer;
  answer.needed = authpb::Permission::WRITE;
  FindGrants(grants, std::string(kReplacementKey), "", &answer);
  return answer.allowed() ? answer.grants.front().role : "";
}

absl::Status MigrateObserver::ReadAlarms(MigrateState* state) {
  etcdserverpb::AlarmRequest request;
  request.set_action(etcdserverpb::AlarmRequest::GET);
  etcdserverpb::AlarmResponse response;
  const Status status = client().Call(request, &response, Retry::kRead);
  if (!status.ok()) return NoAnswer(status);
  for (const auto& alarm : response.alarms()) {
    state->alarms.push_back(
        base::StrCat(etcdserverpb::AlarmType_Name(alarm.alarm()), " of member ", Hex(alarm.memberid())));
  }
  return absl::OkStatus();
}

// The replaced member stops, and comes back as a learner, which refuses most calls. The leader comes first,
// so that no member has to forward a promotion.
absl::Status MigrateObserver::LeaveReplacedMember(const MigrateState& state) {
  std::vector<std::string> endpoints;
  const MigrateMember* successor = state.NewMember();
  for (const MigrateMember& member : state.members) {
    if (member.listed.islearner() || member.endpoint.empty() || &member == successor) continue;
    if (state.replacement.has_value() && member.listed.id() == state.replacement->old.id()) continue;
    endpoints.insert(member.listed.id() == state.leader ? endpoints.begin() : endpoints.end(),
                     member.endpoint);
  }
  if (endpoints.empty() || endpoints == client().endpoints()) return absl::OkStatus();
  GlobalOptions options = link_->options;
  options.endpoints = std::move(endpoints);
  options.discovery_srv.clear();
  absl::StatusOr<std::unique_ptr<Link>> link = Connect(options);
  if (!link.ok()) return link.status();
  link_ = *std::move(link);
  return absl::OkStatus();
}

void MigrateObserver::Ask(const std::vector<std::string>& urls, MigrateMember* member, MigrateState* state) {
  etcdserverpb::StatusResponse status;
  std::string reached;
  member->problem = "has not started";
  for (const std::string& url : urls) {
    const Status answer = client().Probe(url, &status);
    if (answer.ok() && status.header().member_id() == member->listed.id()) {
      reached = url;
      break;
    }
    member->problem = answer.ok() ? base::StrCat("is not the member that responds at ", url)
                                  : base::StrCat("does not respond at ", url, ": ", ConnectionError(answer));
  }
  if (reached.empty()) return;
  member->endpoint = reached;
  member->program = AskProgram(client(), reached);
  if (member->program == ServerProgram::kUnknown) {
    member->problem = base::StrCat("responds too slowly at ", reached);
    return;
  }
  member->problem.clear();
  if (const uint64_t epoch = EpochIn(status); epoch != 0) {
    if (state->epoch == 0) state->epoch = epoch;
    if (state->epoch != epoch) {
      state->refusal =
          "the members are of different histories (cluster epochs); `kvctl status` says what to do";
    }
  }
  member->version = status.version();
  member->data_bytes = status.dbsize();
  if (status.raftterm() >= newest_term_ && status.leader() != 0) {
    newest_term_ = status.raftterm();
    state->leader = status.leader();
  }
  // Members of etcd 3.5 do not tell the version of the cluster, and those of later ones may be behind.
  if (!status.storageversion().empty() &&
      (state->version.empty() || member->program == ServerProgram::kKvd)) {
    state->version = status.storageversion();
  }
  if (status.downgradeinfo().enabled()) state->downgrade_target = status.downgradeinfo().targetversion();
  if (member->listed.islearner()) return;
  etcdserverpb::RangeResponse value;
  const Status read = client().CallEndpoint(reached, HealthKey(), &value);
  if (!read.ok()) member->problem = base::StrCat("does not serve reads: ", ErrorText(read));
}

bool MigrateObserver::Answers(const google::protobuf::RepeatedPtrField<std::string>& urls) {
  return std::any_of(urls.begin(), urls.end(), [&](const std::string& url) {
    etcdserverpb::StatusResponse response;
    Presence presence = Presence::kResponse;
    return client().Probe(url, &response, &presence).ok() || presence == Presence::kResponse;
  });
}

absl::StatusOr<MigrateObserver::Comparison> MigrateObserver::CompareData(const MigrateState& state) {
  Comparison result;
  const absl::Time deadline = base::SteadyNow() + kCompareTimeout;
  for (int differences = 0;;) {
    const absl::StatusOr<Hashes> hashes = CompareOnce(state, deadline, &result);
    if (!hashes.ok()) return hashes.status();
    if (*hashes == Hashes::kEqual) result.difference.clear();
    if (*hashes == Hashes::kDifferent) ++differences;
    if (*hashes == Hashes::kEqual || differences == kDifferences) return result;
    if (base::SteadyNow() >= deadline)
      return absl::DeadlineExceededError("the members' data could not be compared");
    absl::SleepFor(kNextComparison);
  }
}

absl::StatusOr<MigrateObserver::Hashes> MigrateObserver::CompareOnce(const MigrateState& state,
                                                                     absl::Time deadline,
                                                                     Comparison* result) {
  etcdserverpb::RangeResponse now;
  Status status = client().Call(HealthKey(), &now, Retry::kRead);
  if (!status.ok()) return NoAnswer(status);
  result->revision = now.header().revision();
  result->difference.clear();
  etcdserverpb::HashKVRequest request;
  request.set_revision(result->revision);
  std::set<uint32_t> hashes;
  std::set<int64_t> compacted;
  for (const MigrateMember& member : state.members) {
    etcdserverpb::HashKVResponse response;
    std::string error;
    do {
      if (!error.empty()) absl::SleepFor(kCatchUp);
      status = client().CallEndpoint(member.endpoint, request, &response,
                                     std::max(kHashTimeout, link_->options.command_timeout));
      error = status.ok() ? "" : ErrorText(status);
    } while (ErrorOf(status) == Error::kFutureRevision && base::SteadyNow() < deadline);
    if (ErrorOf(status) == Error::kCompacted) return Hashes::kAgain;
    if (!status.ok()) {
      return absl::UnavailableError(base::StrCat(member.listed.name(), " gives no hash: ", error));
    }
    hashes.insert(response.hash());
    compacted.insert(response.compact_revision());
    base::StrAppend(&result->difference, result->difference.empty() ? "" : ", ", member.listed.name(), " ",
                    response.hash());
  }
  // A hash covers the history since the last compaction.
  if (compacted.size() > 1) return Hashes::kAgain;
  return hashes.size() == 1 ? Hashes::kEqual : Hashes::kDifferent;
}

}  // namespace kvd::ctl
