#include "server/membership/member_entry.h"

#include <openssl/sha.h>

#include <algorithm>

#include "base/bytes.h"
#include "base/hex.h"
#include "base/json.h"
#include "base/strings.h"
#include "server/membership/json.h"

namespace kvd::server {
namespace {

using base::GetBool;
using base::GetString;
using base::GetStrings;
using json_internal::AppendString;
using json_internal::AppendStrings;

constexpr std::string_view kAttributesPrefix = "/0/members/";
constexpr std::string_view kAttributesSuffix = "/attributes";

uint64_t FirstOfSha1(std::string_view bytes) {
  unsigned char digest[SHA_DIGEST_LENGTH];
  SHA1(reinterpret_cast<const unsigned char*>(bytes.data()), bytes.size(), digest);
  return base::LoadBigEndian64(digest);
}

uint64_t MemberId(std::vector<std::string> peer_urls, std::string_view token, std::string_view time) {
  std::sort(peer_urls.begin(), peer_urls.end());
  std::string bytes;
  for (const std::string& url : peer_urls) bytes += url;
  bytes += token;
  bytes += time;
  return FirstOfSha1(bytes);
}

absl::StatusOr<Member> FromJson(const base::Json& object) {
  const auto id = object.find("id");
  if (id == object.end() || !id->is_number_unsigned()) {
    return absl::InvalidArgumentError("a member without a usable id");
  }
  Member member;
  member.id = id->get<uint64_t>();
  member.peer_urls = GetStrings(object, "peerURLs");
  member.is_learner = GetBool(object, "isLearner");
  member.is_read_replica = member.is_learner && GetBool(object, "kvdReadReplica");
  member.name = GetString(object, "name");
  member.client_urls = GetStrings(object, "clientURLs");
  return member;
}

// Appends the fields without braces, so that the context of a configuration change can add its own.
void AppendFields(std::string* out, const Member& member) {
  base::StrAppend(out, "\"id\":", member.id, ",\"peerURLs\":");
  AppendStrings(out, member.peer_urls);
  if (member.is_learner) *out += ",\"isLearner\":true";
  if (member.is_learner && member.is_read_replica) *out += ",\"kvdReadReplica\":true";
  if (!member.name.empty()) {
    *out += ",\"name\":";
    AppendString(out, member.name);
  }
  if (!member.client_urls.empty()) {
    *out += ",\"clientURLs\":";
    AppendStrings(out, member.client_urls);
  }
}

}  // namespace

uint64_t BootstrapMemberId(std::vector<std::string> peer_urls, std::string_view token) {
  return MemberId(std::move(peer_urls), token, "");
}

uint64_t RuntimeMemberId(std::vector<std::string> peer_urls, int64_t unix_seconds) {
  return MemberId(std::move(peer_urls), "", base::StrCat(unix_seconds));
}

uint64_t ClusterIdOf(std::vector<uint64_t> member_ids) {
  std::sort(member_ids.begin(), member_ids.end());
  std::string bytes;
  for (uint64_t id : member_ids) base::AppendBigEndian64(bytes, id);
  return FirstOfSha1(bytes);
}

std::string MemberToJson(const Member& member) {
  std::string out = "{";
  AppendFields(&out, member);
  return out + "}";
}

absl::StatusOr<Member> MemberFromJson(std::string_view json) {
  absl::StatusOr<base::Json> value = base::ParseJson(json);
  if (!value.ok()) return value.status();
  return FromJson(*value);
}

std::string MembersToJson(absl::Span<const Member> members) {
  std::string out = "[";
  for (const Member& member : members) {
    if (out.size() > 1) out += ',';
    out += MemberToJson(member);
  }
  return out + "]";
}

absl::StatusOr<std::vector<Member>> MembersFromJson(std::string_view json) {
  absl::StatusOr<base::Json> value = base::ParseJson(json);
  if (!value.ok()) return value.status();
  if (!value->is_array()) return absl::InvalidArgumentError("a list of members is expected");
  std::vector<Member> members;
  for (const base::Json& object : *value) {
    auto member = FromJson(object);
    if (!member.ok()) return member.status();
    members.push_back(*std::move(member));
  }
  return members;
}

// A promotion in the log takes effect even for a read replica, because members of etcd do not know that role.
Member AfterChange(Member member, const ConfChangeContext& change) {
  if (change.is_promote) {
    member.is_learner = false;
  } else {
    member.peer_urls = change.member.peer_urls;
  }
  member.is_read_replica = member.is_learner && (member.is_read_replica || change.member.is_read_replica);
  return member;
}

std::string ConfChangeContextToJson(const ConfChangeContext& context) {
  std::string out = "{";
  AppendFields(&out, context.member);
  if (context.uncounted_learners > 0) base::StrAppend(&out, ",\"kvdUncounted\":", context.uncounted_learners);
  base::StrAppend(&out, ",\"isPromote\":", context.is_promote ? "true" : "false", "}");
  return out;
}

absl::StatusOr<ConfChangeContext> ConfChangeContextFromJson(std::string_view json) {
  absl::StatusOr<base::Json> value = base::ParseJson(json);
  if (!value.ok()) return value.status();
  auto member = FromJson(*value);
  if (!member.ok()) return member.status();
  int64_t uncounted = 0;
  if (!base::ReadInteger(*value, "kvdUncounted", &uncounted) || uncounted < 0) uncounted = 0;
  return ConfChangeContext{*std::move(member), GetBool(*value, "isPromote"), uncounted};
}

std::string MemberAttributesToJson(const MemberAttributes& attributes) {
  std::string out = "{";
  if (!attributes.name.empty()) {
    out += "\"name\":";
    AppendString(&out, attributes.name);
  }
  if (!attributes.client_urls.empty()) {
    if (out.size() > 1) out += ',';
    out += "\"clientURLs\":";
    AppendStrings(&out, attributes.client_urls);
  }
  return out + "}";
}

absl::StatusOr<MemberAttributes> MemberAttributesFromJson(std::string_view json) {
  absl::StatusOr<base::Json> value = base::ParseJson(json);
  if (!value.ok()) return value.status();
  return MemberAttributes{GetString(*value, "name"), GetStrings(*value, "clientURLs")};
}

absl::StatusOr<uint64_t> MemberIdFromAttributesKey(std::string_view key) {
  const size_t around = kAttributesPrefix.size() + kAttributesSuffix.size();
  if (key.size() <= around || key.substr(0, kAttributesPrefix.size()) != kAttributesPrefix ||
      key.substr(key.size() - kAttributesSuffix.size()) != kAttributesSuffix) {
    return absl::InvalidArgumentError(base::StrCat(key, " is not the key of a member's attributes"));
  }
  return ParseHexId(key.substr(kAttributesPrefix.size(), key.size() - around));
}

std::string VersionReplyToJson(const VersionReply& reply) {
  std::string out = "{\"etcdserver\":";
  AppendString(&out, reply.server);
  out += ",\"etcdcluster\":";
  AppendString(&out, reply.cluster);
  out += ",\"storage\":";
  AppendString(&out, reply.storage);
  if (reply.apply_level > 0) base::StrAppend(&out, ",\"kvdapplylevel\":", reply.apply_level);
  if (reply.supports_read_replicas) out += ",\"kvdreadreplicas\":true";
  return out + "}";
}

absl::StatusOr<VersionReply> VersionReplyFromJson(std::string_view json) {
  absl::StatusOr<base::Json> value = base::ParseJson(json);
  if (!value.ok()) return value.status();
  VersionReply reply{GetString(*value, "etcdserver"), GetString(*value, "etcdcluster"),
                     GetString(*value, "storage"), 0, GetBool(*value, "kvdreadreplicas")};
  int64_t level = 0;
  if (base::ReadInteger(*value, "kvdapplylevel", &level) && level == static_cast<int>(level)) {
    reply.apply_level = static_cast<int>(level);
  }
  return reply;
}

absl::StatusOr<uint64_t> ParseHexId(std::string_view text) {
  uint64_t id = 0;
  if (!base::ParseHexId(text, &id)) {
    return absl::InvalidArgumentError(base::StrCat("\"", text, "\" is not an ID"));
  }
  return id;
}

}  // namespace kvd::server
