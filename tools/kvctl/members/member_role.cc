#include "members/member_role.h"

#include <google/protobuf/unknown_field_set.h>

#include <algorithm>

#include "common/formats/member_roles.h"

namespace kvd::ctl {
namespace {

void SetRoleField(google::protobuf::Message* message) {
  message->GetReflection()->MutableUnknownFields(message)->AddVarint(kReadReplicaField, 1);
}

bool HasRoleField(const google::protobuf::Message& message) {
  const google::protobuf::UnknownFieldSet& fields = message.GetReflection()->GetUnknownFields(message);
  for (int i = 0; i < fields.field_count(); ++i) {
    if (fields.field(i).number() == kReadReplicaField) return true;
  }
  return false;
}

}  // namespace

etcdserverpb::MemberListRequest MemberListRequestWithRoles(bool linearizable) {
  etcdserverpb::MemberListRequest request;
  request.set_linearizable(linearizable);
  SetRoleField(&request);
  return request;
}

bool KnowsRoles(const etcdserverpb::MemberListResponse& response) {
  return HasRoleField(response);
}

void AskForReadReplica(etcdserverpb::MemberAddRequest* request) {
  request->set_islearner(true);
  SetRoleField(request);
}

bool IsReadReplica(const etcdserverpb::Member& member) {
  return HasRoleField(member);
}

bool HasReadReplicas(const etcdserverpb::MemberListResponse& response) {
  return std::any_of(response.members().begin(), response.members().end(),
                     [](const etcdserverpb::Member& member) { return IsReadReplica(member); });
}

std::string_view RoleName(const etcdserverpb::Member& member) {
  if (IsReadReplica(member)) return "read replica";
  return member.islearner() ? "learner" : "voter";
}

}  // namespace kvd::ctl
