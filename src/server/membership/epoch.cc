#include "server/membership/epoch.h"

#include <vector>

#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "absl/strings/strip.h"
#include "base/crc32c.h"
#include "base/strings.h"

namespace kvd::server {
namespace {

// Whether `member` has taken part in a cluster without the ID that all members of `epoch` got before they served.
bool IsOlderThan(const Greeting& member, uint64_t epoch) {
  return member.id == 0 && member.origin == 0 && !member.blank && epoch != 0 && (epoch & kNamedLate) == 0;
}

bool BothKnownAndDifferent(uint64_t a, uint64_t b) {
  return a != 0 && b != 0 && a != b;
}

}  // namespace

std::string EncodeEpochState(const EpochState& state) {
  const std::string text = absl::StrCat(absl::Hex(state.id), " ", absl::Hex(state.origin), " ",
                                        absl::Hex(state.first_generation), state.blank ? " blank" : " used");
  return absl::StrCat(text, " ", absl::Hex(base::Crc32c(0, text)));
}

std::optional<EpochState> DecodeEpochState(std::string_view text) {
  const std::vector<absl::string_view> words = absl::StrSplit(base::ToAbsl(text), ' ');
  EpochState state;
  if (words.size() != 5 || !absl::SimpleHexAtoi(words[0], &state.id) ||
      !absl::SimpleHexAtoi(words[1], &state.origin) ||
      !absl::SimpleHexAtoi(words[2], &state.first_generation)) {
    return std::nullopt;
  }
  state.blank = words[3] == "blank";
  if (EncodeEpochState(state) != text) return std::nullopt;
  return state;
}

std::string EncodeGreeting(const Greeting& greeting) {
  return absl::StrCat("id=", absl::Hex(greeting.id), " origin=", absl::Hex(greeting.origin),
                      greeting.blank ? " blank" : "", greeting.replaying ? " replaying" : "",
                      greeting.knows_you ? " knows-you" : "", greeting.removed_you ? " removed-you" : "");
}

std::optional<Greeting> DecodeGreeting(std::string_view text) {
  Greeting greeting;
  for (absl::string_view word : absl::StrSplit(base::ToAbsl(text), ' ')) {
    greeting.blank |= word == "blank";
    greeting.replaying |= word == "replaying";
    greeting.knows_you |= word == "knows-you";
    greeting.removed_you |= word == "removed-you";
    uint64_t* const number = absl::ConsumePrefix(&word, "id=")       ? &greeting.id
                             : absl::ConsumePrefix(&word, "origin=") ? &greeting.origin
                                                                     : nullptr;
    if (number != nullptr && !absl::SimpleHexAtoi(word, number)) return std::nullopt;
  }
  if (greeting.id != 0 && !IsEpochLease(LeaseOfGeneration(GenerationOf(greeting.id)))) return std::nullopt;
  return greeting;
}

Kinship CompareGreetings(const Greeting& own, const Greeting& peer) {
  if (BothKnownAndDifferent(own.id, peer.id)) return Kinship::kOtherEpoch;
  if (own.blank && peer.knows_you) return Kinship::kOwnLogLost;
  if (peer.blank && own.knows_you) return Kinship::kPeerLogLost;
  if (BothKnownAndDifferent(own.origin, peer.origin)) return Kinship::kOtherOrigin;
  if ((own.replaying && peer.id != 0) || (peer.replaying && own.id != 0)) return Kinship::kUndecided;
  if (IsOlderThan(own, peer.id) || IsOlderThan(peer, own.id)) return Kinship::kOtherEpoch;
  return Kinship::kSame;
}

}  // namespace kvd::server
