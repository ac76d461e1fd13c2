// The state that a read sees.
//
// A view is one revision. The key index says which keys exist at it, and which version of each is the newest.
// The records of these versions come from the engine, or, for the writer, from events that are not in the
// engine yet. A pin keeps sweeps from removing the records while the view exists.
//
// Thread-compatible. Must be destroyed before the store.
#pragma once

#include <cstdint>
#include <memory>
#include <vector>

#include "storage/engine/engine.h"
#include "storage/event.h"
#include "storage/reading/pins.h"

namespace kvd::storage {

struct View {
  // Versions up to this revision are visible.
  int64_t read_revision = 0;
  // The store's revision and compact revision when the view was opened. `current` is the revision of the
  // response's header, and the highest one that a request may name.
  int64_t current = 0;
  int64_t compact = -1;
  // read_revision was the store's revision.
  bool latest = true;
  // The engine's table kLatest has the latest records of all keys, in `snapshot` if there is one.
  bool latest_complete = false;
  // Records are looked up in the store's ListCache first, and added to it. Never in a view of the writer.
  bool use_list_cache = false;
  // The changes of the present batch, if this is a view of the writer. Null for readers.
  const std::vector<Event>* pending = nullptr;
  // The engine's state at `current`, for passes over a whole table. Other reads use the present
  // state of the engine, where the pin protects the history.
  std::shared_ptr<EngineSnapshot> snapshot;
  Pins::Pin pin;

  // Whether the record of this revision is in `pending`, and not in the engine.
  bool IsPending(Revision revision) const {
    return pending != nullptr && !pending->empty() && revision >= pending->front().revision;
  }
  // A copy without a pin, for use while this view exists.
  View Unpinned() const {
    View copy;
    copy.read_revision = read_revision;
    copy.current = current;
    copy.compact = compact;
    copy.latest = latest;
    copy.latest_complete = latest_complete;
    copy.pending = pending;
    copy.snapshot = snapshot;
    return copy;
  }
};

// The keys that exist in an interval. -1: the sums of the index do not tell.
struct IntervalSize {
  int64_t keys = -1;
  int64_t bytes = -1;  // of a list of all their records
};

// A view for one interval, as a RangeReader needs it.
struct IntervalView {
  View view;
  IntervalSize size = {};
};

}  // namespace kvd::storage
