#include "server/node/integrity/state_digest.h"

#include <algorithm>

#include "base/protobuf_wire.h"
#include "base/strings.h"

namespace kvd::server {
namespace {

constexpr std::array<std::string_view, StateDigest::kParts> kDigestPartNames = {
    "revision", "compact-revision", "keys", "leases", "auth", "alarms", "members"};

// The messages are in protobuf's wire format. A digest is its index and its parts, as packed varints.
constexpr uint32_t kDigestVersionField = 1;
constexpr uint32_t kDigestMarkField = 2;
constexpr uint32_t kDigestClusterField = 2;
constexpr uint32_t kDigestMemberField = 3;
constexpr uint32_t kDigestListField = 4;

bool ReadStateDigest(std::string_view bytes, StateDigest* digest) {
  if (!base::ReadVarint(&bytes, &digest->index)) return false;
  for (uint64_t& part : digest->parts) {
    if (!base::ReadVarint(&bytes, &part)) return false;
  }
  return bytes.empty();
}

}  // namespace

std::string DifferentParts(const StateDigest& a, const StateDigest& b) {
  std::string names;
  for (size_t i = 0; i < StateDigest::kParts; ++i) {
    if (a.parts[i] != b.parts[i]) base::StrAppend(&names, names.empty() ? "" : ",", kDigestPartNames[i]);
  }
  return names;
}

std::optional<std::pair<StateDigest, StateDigest>> NewestCommonDigests(
    const std::vector<StateDigest>& ours, const std::vector<StateDigest>& theirs) {
  for (const StateDigest& own : ours) {
    const auto other = std::find_if(theirs.begin(), theirs.end(),
                                    [&own](const StateDigest& digest) { return digest.index == own.index; });
    if (other != theirs.end()) return std::pair(own, *other);
  }
  return std::nullopt;
}

std::string EncodeDigestRequest(const DigestRequest& request) {
  std::string bytes;
  base::AppendUint64Field(bytes, kDigestVersionField, request.version);
  base::AppendUint64Field(bytes, kDigestMarkField, request.mark);
  return bytes;
}

std::optional<DigestRequest> DecodeDigestRequest(std::string_view bytes) {
  DigestRequest request{.version = 0};
  base::FieldReader fields(bytes);
  while (fields.Next()) {
    if (fields.type() != base::WireType::kVarint) continue;
    if (fields.field() == kDigestVersionField) request.version = fields.varint();
    if (fields.field() == kDigestMarkField) request.mark = fields.varint();
  }
  if (!fields.ok() || request.version == 0) return std::nullopt;
  return request;
}

std::string EncodeDigestResponse(const DigestResponse& response) {
  std::string bytes;
  base::AppendUint64Field(bytes, kDigestVersionField, kDigestVersion);
  base::AppendUint64Field(bytes, kDigestClusterField, response.cluster_id);
  base::AppendUint64Field(bytes, kDigestMemberField, response.member_id);
  std::string packed;
  for (const StateDigest& digest : response.digests) {
    packed.clear();
    base::AppendVarint(packed, digest.index);
    for (const uint64_t part : digest.parts) base::AppendVarint(packed, part);
    base::AppendBytesField(bytes, kDigestListField, packed);
  }
  return bytes;
}

std::optional<std::vector<StateDigest>> DecodeDigestResponse(std::string_view bytes, uint64_t cluster_id,
                                                             uint64_t member_id) {
  uint64_t version = 0;
  DigestResponse response;
  base::FieldReader fields(bytes);
  while (fields.Next()) {
    if (fields.type() == base::WireType::kVarint) {
      if (fields.field() == kDigestVersionField) version = fields.varint();
      if (fields.field() == kDigestClusterField) response.cluster_id = fields.varint();
      if (fields.field() == kDigestMemberField) response.member_id = fields.varint();
    } else if (fields.type() == base::WireType::kLength && fields.field() == kDigestListField &&
               !ReadStateDigest(fields.bytes(), &response.digests.emplace_back())) {
      return std::nullopt;
    }
  }
  if (!fields.ok() || version != kDigestVersion || response.cluster_id != cluster_id ||
      response.member_id != member_id) {
    return std::nullopt;
  }
  return response.digests;
}

Standing StandingOf(uint64_t self, const std::vector<ComparedMember>& members) {
  const auto own = std::find_if(members.begin(), members.end(),
                                [self](const ComparedMember& member) { return member.id == self; });
  if (own == members.end() || !own->digest) return Standing::kUnknown;
  const StateDigest& own_digest = *own->digest;
  const auto voters =
      std::count_if(members.begin(), members.end(), [](const ComparedMember& m) { return m.votes; });
  Standing standing = Standing::kUnknown;
  for (const ComparedMember& member : members) {
    if (!member.digest || member.digest->index != own_digest.index) continue;
    int agreeing = 0;
    int agreeing_voters = 0;
    for (const ComparedMember& other : members) {
      if (other.digest != member.digest) continue;
      ++agreeing;
      agreeing_voters += other.votes ? 1 : 0;
    }
    const bool majority = agreeing_voters > voters / 2;
    if (*member.digest == own_digest) {
      if (majority) return Standing::kAgrees;
    } else if (majority && (agreeing >= 2 || !own->votes)) {
      return Standing::kMinority;
    } else {
      standing = Standing::kDisputed;
    }
  }
  return standing;
}

}  // namespace kvd::server
