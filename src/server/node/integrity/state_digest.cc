#include "server/node/integrity/state_digest.h"

#include <algorithm>

#include "base/protobuf_wire.h"
#include "base/strings.h"
#include "kvdpb/peers.pb.h"

namespace kvd::server {
namespace {

constexpr std::array<std::string_view, StateDigest::kParts> kDigestPartNames = {
    "revision", "compact-revision", "keys", "leases", "auth", "alarms", "members"};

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
  kvdpb::DigestRequest body;
  body.set_version(request.version);
  body.set_mark(request.mark);
  return body.SerializeAsString();
}

std::optional<DigestRequest> DecodeDigestRequest(std::string_view bytes) {
  kvdpb::DigestRequest body;
  if (!body.ParseFromString(std::string(bytes)) || body.version() == 0) return std::nullopt;
  return DigestRequest{body.version(), body.mark()};
}

std::string EncodeDigestResponse(const DigestResponse& response) {
  kvdpb::DigestResponse body;
  body.set_version(kDigestVersion);
  body.set_cluster_id(response.cluster_id);
  body.set_member_id(response.member_id);
  for (const StateDigest& digest : response.digests) {
    std::string& packed = *body.add_digests();
    base::AppendVarint(packed, digest.index);
    for (const uint64_t part : digest.parts) base::AppendVarint(packed, part);
  }
  return body.SerializeAsString();
}

std::optional<std::vector<StateDigest>> DecodeDigestResponse(std::string_view bytes, uint64_t cluster_id,
                                                             uint64_t member_id) {
  kvdpb::DigestResponse body;
  if (!body.ParseFromString(std::string(bytes)) || body.version() != kDigestVersion ||
      body.cluster_id() != cluster_id || body.member_id() != member_id)
    return std::nullopt;
  std::vector<StateDigest> digests;
  for (const std::string& packed : body.digests()) {
    if (!ReadStateDigest(packed, &digests.emplace_back())) return std::nullopt;
  }
  return digests;
}

Agreement AgreementOf(uint64_t self, const std::vector<ComparedMember>& members) {
  const auto own = std::find_if(members.begin(), members.end(),
                                [self](const ComparedMember& member) { return member.id == self; });
  if (own == members.end() || !own->digest) return Agreement::kUnknown;
  const StateDigest& own_digest = *own->digest;
  const auto voters =
      std::count_if(members.begin(), members.end(), [](const ComparedMember& m) { return m.votes; });
  Agreement agreement = Agreement::kUnknown;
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
      if (majority) return Agreement::kAgrees;
    } else if (majority && (agreeing >= 2 || !own->votes)) {
      return Agreement::kMinority;
    } else {
      agreement = Agreement::kDisputed;
    }
  }
  return agreement;
}

}  // namespace kvd::server
