#include "operator/ledger.h"

#include <algorithm>
#include <functional>
#include <iterator>
#include <string_view>

#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "base/log.h"
#include "base/strings.h"
#include "server/requests/wire_codec.h"
#include "storage/records.h"
#include "storage/store.h"

namespace kvd::sim {

std::optional<StoreState> ReadState(storage::Store& store, int64_t revision) {
  const std::string all(1, '\0');
  storage::OpResult result;
  store.Range({.key = all, .range_end = all, .revision = revision}, &result);
  if (!result.ok()) return std::nullopt;
  StoreState state;
  state.revision = revision == 0 ? result.revision : revision;
  state.checksum = std::hash<std::string>()(result.body);
  constexpr uint32_t kKeyValues = 2;  // of RangeResponse
  for (server::FieldReader fields(result.body); fields.Next();) {
    storage::KeyValueView record;
    size_t write = 0;
    if (fields.field() == kKeyValues && storage::DecodeKeyValue(fields.bytes(), &record) &&
        absl::SimpleAtoi(base::ToAbsl(record.key), &write)) {
      state.writes.set(write);
    }
  }
  return state;
}

int Ledger::Choose(const Choice& choice) {
  choices_.push_back(choice);
  return static_cast<int>(choices_.size()) - 1;
}

void Ledger::OnEpoch(const std::string& member, uint64_t epoch, int choice) {
  if (epoch == 0 || choice < 0 || epochs_.contains(epoch)) return;
  const bool used = std::any_of(epochs_.begin(), epochs_.end(),
                                [choice](const auto& known) { return known.second.choice == choice; });
  if (used) {
    world_.verdict().Fail("second cluster",
                          absl::StrCat(member, " is in a new history that the operator has not chosen"));
  }
  epochs_[epoch] = {choice, choices_[choice].inherited};
  world_.Note(absl::StrCat(member, " has the history ", base::HexId(epoch), " of choice ", choice));
}

int Ledger::ChoiceOf(uint64_t epoch) const {
  const auto found = epochs_.find(epoch);
  return found == epochs_.end() ? -1 : found->second.choice;
}

void Ledger::OnAcknowledged(uint64_t epoch, size_t write) {
  epochs_.at(epoch).promised.set(write);
}

void Ledger::OnServed(const std::string& member, uint64_t epoch, const StoreState& state,
                      const Writes& promised) {
  if (const Writes lost = promised & ~state.writes; lost.any()) {
    world_.verdict().Fail("lost write", absl::StrCat(member, " lacks ", lost.count(),
                                                     " acknowledged writes at revision ", state.revision));
  }
  const int choice = ChoiceOf(epoch);
  std::vector<Sighting>& sightings = seen_[state.revision];
  for (const Sighting& earlier : sightings) {
    if (earlier.choice != choice) continue;
    if (earlier.checksum == state.checksum) return;
    return world_.verdict().Fail(
        "one cluster",
        absl::StrCat(member, " and ", earlier.member, " serve different data at revision ", state.revision));
  }
  for (const Sighting& earlier : sightings) {
    if (earlier.checksum == state.checksum) continue;
    if (state.revision >= choices_[std::max(choice, earlier.choice)].repeats_from) {
      world_.Count(Occurrence::kRevisionRepeated);
      continue;
    }
    world_.verdict().Fail(
        "revision returns",
        absl::StrCat(member, " serves revision ", state.revision, " in the history of choice ", choice,
                     ", which had other data in that of choice ", earlier.choice));
  }
  sightings.push_back({choice, state.checksum, member});
}

void Ledger::OnRestored(int64_t revision, const StoreState& state) {
  const auto found = seen_.find(revision);
  if (found == seen_.end()) return;
  for (const Sighting& sighting : found->second) {
    if (sighting.checksum == state.checksum) return;
  }
  world_.verdict().Fail("restore", absl::StrCat("a restore of revision ", revision,
                                                " has other data than clients saw at that revision"));
}

int64_t Ledger::AnyRevision(base::Random& random) const {
  return std::next(seen_.begin(), static_cast<ptrdiff_t>(random.Below(seen_.size())))->first;
}

}  // namespace kvd::sim
