// A reclaim rewrites the files of an engine without their deleted and overwritten data. It goes in steps. Each step
// is bounded in bytes, and begins only if the DiskBudget has space for it.
//
// Thread-safety: thread-compatible. A step can take seconds, so it is not for the apply thread.
// Ownership: must be destroyed before its engine and its budget. An engine has one reclaim at a time.
#pragma once

#include <cstdint>

namespace kvd::storage {

// Each scope includes those before it.
enum class ReclaimScope : uint8_t {
  kOverdue,      // the engine's own compactions that do not fit (EngineSizes::compaction_overdue)
  kLargeValues,  // deleted large values, until they are a sixth of all large values
  kAll,          // all dead data that were flushed before the reclaim began
};

struct ReclaimStep {
  enum class Outcome : uint8_t {
    kMoreToDo,
    kDone,
    kNoSpace,  // no remaining step fits; the reclaim can go on later
    kPinned,   // an engine snapshot keeps the remaining data; the reclaim can go on later
    kFailed,   // after Engine::StopCompacting, or for the reason in Engine::damage
  };
  Outcome outcome = Outcome::kDone;
  uint64_t missing_bytes = 0;  // with kNoSpace: what the next step lacks
  uint64_t kept_bytes = 0;  // with kNoSpace: of files whose space does not come back when they are replaced
};

class Reclaim {
 public:
  virtual ~Reclaim() = default;
  virtual ReclaimStep Step() = 0;
};

}  // namespace kvd::storage
