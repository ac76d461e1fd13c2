// The digest of a member's applied state, the messages in which members exchange digests, and what a comparison
// says about a member. docs/decisions/0028-digests-and-scrub.md says what a digest covers, and why.
//
// Thread-safety: values and pure functions.
#pragma once

#include <array>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace kvd::server {

// Members compare digests only if this is equal. Raise it with each change of what a digest covers, or of how it is
// calculated.
inline constexpr uint64_t kDigestVersion = 1;

struct StateDigest {
  enum Part : size_t { kRevision, kCompaction, kKeys, kLeases, kAuth, kAlarms, kMembers, kParts };

  uint64_t index = 0;  // of the last applied entry
  std::array<uint64_t, kParts> parts = {};

  friend bool operator==(const StateDigest&, const StateDigest&) = default;
};
// For the log: "keys,leases".
std::string DifferentParts(const StateDigest& a, const StateDigest& b);
// The two digests at the newest index that both lists have. The lists are newest first.
std::optional<std::pair<StateDigest, StateDigest>> NewestCommonDigests(
    const std::vector<StateDigest>& ours, const std::vector<StateDigest>& theirs);

// The body of GET /members/digest.
struct DigestRequest {
  uint64_t version = kDigestVersion;
  uint64_t mark =
      0;  // asks for the full digest at this mark (replica/comparison_mark.h); 0: for recent digests
};
inline constexpr std::chrono::seconds kDigestTimeout{2};  // of a request for recent digests
std::string EncodeDigestRequest(const DigestRequest& request);
// Nothing if the bytes are no such request.
std::optional<DigestRequest> DecodeDigestRequest(std::string_view bytes);

// The HTTP statuses of the response. Members of etcd respond with kDigestUnsupported too.
inline constexpr int kDigestReady = 200;
inline constexpr int kDigestRunning = 202;      // the full digest is being calculated
inline constexpr int kDigestUnsupported = 404;  // the comparison is off, or has another version
inline constexpr int kDigestNoMark = 409;  // the member has not applied the mark, or no longer has its view

// The body of a response with kDigestReady.
struct DigestResponse {
  uint64_t cluster_id = 0;
  uint64_t member_id = 0;
  std::vector<StateDigest> digests = {};  // newest first
};
std::string EncodeDigestResponse(const DigestResponse& response);
// The digests in a response; nothing if it is malformed, has another version, or is from another member.
std::optional<std::vector<StateDigest>> DecodeDigestResponse(std::string_view bytes, uint64_t cluster_id,
                                                             uint64_t member_id);

// What a comparison says about the member that has made it.
enum class Agreement {
  kUnknown,   // too few members could be compared, and none of them differs
  kAgrees,    // a majority of the voters has the data of this member
  kMinority,  // a majority of the voters, and at least two members, agree on other data
  kDisputed,  // members differ, and no majority is known to agree
};
struct ComparedMember {
  uint64_t id = 0;
  bool votes = true;
  std::optional<StateDigest> digest = std::nullopt;  // nothing: it is not known
};
// `members` are all members of the cluster. Digests at another index than that of `self` do not count.
Agreement AgreementOf(uint64_t self, const std::vector<ComparedMember>& members);

}  // namespace kvd::server
