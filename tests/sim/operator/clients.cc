#include "operator/clients.h"

#include <optional>
#include <string>

#include "absl/strings/str_cat.h"
#include "storage/store.h"

namespace kvd::sim {
namespace {

constexpr base::Nanos kLongestThought = std::chrono::milliseconds(500);

}  // namespace

Clients::Clients(Fleet& fleet) : fleet_(fleet), random_(fleet.world().RandomFor("clients")) {}

bool Clients::CanAsk(const Machine& machine) {
  fleet_.RecordEpochs();
  if (machine.serving() == nullptr) return false;
  if (machine.epoch() == 0) {
    fleet_.world().verdict().Fail("one cluster", absl::StrCat(machine.name(), " serves without a history"));
  }
  return fleet_.ledger().ChoiceOf(machine.epoch()) >= 0;
}

void Clients::Pass() {
  if (fleet_.world().Now() < next_) return;
  next_ = fleet_.world().Now() + UpTo(kLongestThought, random_);
  Machine& machine = fleet_.machines()[random_.Below(fleet_.machines().size())];
  const uint64_t dice = random_.Below(4);
  // The other half of the writes is for the operator's checks.
  if (dice < 2 && writes_ < kMostWrites / 2) {
    Put(machine);
  } else if (dice == 2) {
    LinearizableRead(machine);
  } else if (CanAsk(machine)) {
    Show(machine, machine.epoch(), 0, {});
  }
}

void Clients::Show(const Machine& machine, uint64_t epoch, int64_t revision, const Writes& promised) {
  if (machine.care.differs) return;
  // A snapshot can replace the store between a response and this read, but it has the revision too.
  const std::optional<StoreState> state = ReadState(machine.node()->store(), revision);
  if (!state) {
    return fleet_.world().verdict().Fail("lost write",
                                         absl::StrCat(machine.name(), " lacks revision ", revision));
  }
  fleet_.ledger().OnServed(machine.name(), epoch, *state, promised);
}

Clients::Request Clients::Put(Machine& machine) {
  if (!CanAsk(machine) || writes_ == kMostWrites) return std::make_shared<Progress>(Progress::kFailed);
  const size_t write = writes_++;
  std::string request;
  server::AppendBytesField(request, 1, absl::StrCat(write));
  server::AppendBytesField(request, 2, "v");
  auto progress = std::make_shared<Progress>(Progress::kWaiting);
  auto done = [this, &machine, write, progress, epoch = machine.epoch()](server::ApplyOutcome&& outcome) {
    *progress =
        outcome.error == Error::kOk && machine.node() != nullptr ? Progress::kDone : Progress::kFailed;
    if (*progress == Progress::kFailed) return;
    fleet_.world().Note(
        absl::StrCat(machine.name(), " acknowledges write ", write, " at revision ", outcome.revision));
    fleet_.ledger().OnAcknowledged(epoch, write);
    Show(machine, epoch, outcome.revision, Writes().set(write));
  };
  machine.node()->replica().Propose(server::RequestView::FromClient(server::RequestField::kPut, request),
                                    server::Caller{}, std::move(done));
  return progress;
}

Clients::Request Clients::LinearizableRead(Machine& machine) {
  if (!CanAsk(machine)) return std::make_shared<Progress>(Progress::kFailed);
  auto progress = std::make_shared<Progress>(Progress::kWaiting);
  const uint64_t epoch = machine.epoch();
  machine.node()->replica().LinearizableRead(
      [this, &machine, epoch, progress, promised = fleet_.ledger().Promised(epoch)](Error error) {
        *progress = error == Error::kOk && machine.node() != nullptr ? Progress::kDone : Progress::kFailed;
        if (*progress == Progress::kDone) Show(machine, epoch, 0, promised);
      });
  return progress;
}

}  // namespace kvd::sim
