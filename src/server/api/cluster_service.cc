#include "server/api/cluster_service.h"

#include <functional>
#include <string>
#include <utility>
#include <vector>

#include "common/formats/member_roles.h"
#include "server/api/call_helpers.h"
#include "server/config/url.h"

namespace kvd::server {
namespace {

// The peer URLs of a request, sorted. False if one of them is not valid.
template <typename Strings>
bool PeerUrlsOf(const Strings& strings, std::vector<std::string>* out) {
  absl::StatusOr<Urls> urls = ParseUrls(std::vector<std::string>(strings.begin(), strings.end()));
  if (!urls.ok()) return false;
  *out = ToStrings(*urls);
  return true;
}

bool HasReadReplicaField(const net::UnaryCall& call) {
  for (FieldReader fields(call.request()); fields.Next();) {
    if (fields.field() == kReadReplicaField && fields.varint() == 1) return true;
  }
  return false;
}

std::string EncodeMember(const Member& member, bool with_role) {
  etcdserverpb::Member out;
  out.set_id(member.id);
  out.set_name(member.name);
  for (const std::string& url : member.peer_urls) {
    if (!url.starts_with(kNoUrl)) out.add_peerurls(url);
  }
  for (const std::string& url : member.client_urls) {
    if (!url.starts_with(kNoUrl)) out.add_clienturls(url);
  }
  out.set_islearner(member.is_learner);
  std::string bytes = out.SerializeAsString();
  if (with_role && member.is_read_replica) AppendUint64Field(bytes, kReadReplicaField, 1);
  return bytes;
}

// The headers of this service carry no revision. The members are in field 2 of the response.
void ReplyMembers(const Gate& gate, const net::UnaryCall& call, Error error,
                  const std::vector<Member>& members) {
  if (error != Error::kOk) return Fail(call, error);
  std::string body;
  const bool with_roles = HasReadReplicaField(call);
  for (const Member& member : members) AppendBytesField(body, 2, EncodeMember(member, with_roles));
  if (with_roles) AppendUint64Field(body, kReadReplicaField, 1);
  call.Reply(WithHeader(gate.Header(0), std::move(body)));
}

}  // namespace

void ClusterService::Register(Handlers& handlers) {
  handlers.AddUnary("/etcdserverpb.Cluster/MemberAdd", As<etcdserverpb::MemberAddRequest>,
                    std::bind_front(&ClusterService::Add, this));
  handlers.AddUnary("/etcdserverpb.Cluster/MemberRemove", As<etcdserverpb::MemberRemoveRequest>,
                    std::bind_front(&ClusterService::Remove, this));
  handlers.AddUnary("/etcdserverpb.Cluster/MemberUpdate", As<etcdserverpb::MemberUpdateRequest>,
                    std::bind_front(&ClusterService::Update, this));
  handlers.AddUnary("/etcdserverpb.Cluster/MemberList", As<etcdserverpb::MemberListRequest>,
                    std::bind_front(&ClusterService::List, this));
  handlers.AddUnary("/etcdserverpb.Cluster/MemberPromote", As<etcdserverpb::MemberPromoteRequest>,
                    std::bind_front(&ClusterService::Promote, this));
}

void ClusterService::List(const net::UnaryCall& call, const etcdserverpb::MemberListRequest& request,
                          const Caller& caller) {
  auto reply = [this, call, caller](Error error) {
    if (error != Error::kOk) return Fail(call, error);
    const ErrorOr<std::vector<Member>> members = gate_.cluster().List(caller);
    if (!members.ok()) return Fail(call, members.error());
    ReplyMembers(gate_, call, Error::kOk, *members);
  };
  if (!request.linearizable()) return reply(Error::kOk);
  gate_.LinearizableRead(std::move(reply));
}

void ClusterService::Add(const net::UnaryCall& call, const etcdserverpb::MemberAddRequest& request,
                         const Caller& caller) {
  Member member;
  if (!PeerUrlsOf(request.peerurls(), &member.peer_urls)) return Fail(call, Error::kMemberBadUrls);
  member.id = gate_.cluster().NewMemberId(member.peer_urls);
  member.is_read_replica = HasReadReplicaField(call);
  member.is_learner = request.islearner() || member.is_read_replica;
  gate_.cluster().AddMember(caller, member,
                            [this, call, id = member.id, with_roles = member.is_read_replica](
                                Error error, std::vector<Member> members) {
                              if (error != Error::kOk) return Fail(call, error);
                              std::string body;  // MemberAddResponse{member = 2, members = 3}
                              for (const Member& one : members) {
                                if (one.id == id) AppendBytesField(body, 2, EncodeMember(one, with_roles));
                              }
                              for (const Member& one : members)
                                AppendBytesField(body, 3, EncodeMember(one, with_roles));
                              call.Reply(WithHeader(gate_.Header(0), std::move(body)));
                            });
}

void ClusterService::Remove(const net::UnaryCall& call, const etcdserverpb::MemberRemoveRequest& request,
                            const Caller& caller) {
  gate_.cluster().RemoveMember(caller, request.id(),
                               [this, call](Error error, const std::vector<Member>& members) {
                                 ReplyMembers(gate_, call, error, members);
                               });
}

void ClusterService::Update(const net::UnaryCall& call, const etcdserverpb::MemberUpdateRequest& request,
                            const Caller& caller) {
  std::vector<std::string> urls;
  if (!PeerUrlsOf(request.peerurls(), &urls)) return Fail(call, Error::kMemberBadUrls);
  gate_.cluster().UpdateMember(caller, request.id(), std::move(urls),
                               [this, call](Error error, const std::vector<Member>& members) {
                                 ReplyMembers(gate_, call, error, members);
                               });
}

void ClusterService::Promote(const net::UnaryCall& call, const etcdserverpb::MemberPromoteRequest& request,
                             const Caller& caller) {
  gate_.cluster().PromoteMember(
      caller, request.id(),
      [this, call](Error error, const std::vector<Member>& members) {
        ReplyMembers(gate_, call, error, members);
      },
      caller.is_anonymous() ? "" : TokenOf(call.context()).value_or(""));
}

}  // namespace kvd::server
