// Collects small batches, and writes them to another engine as one. A write to RocksDB has a fixed cost, and each
// commit of the store replaces the same state record. So a commit of one short put takes a fraction of the CPU time.
//
// The contract of engine.h holds. Every read sees the collected puts, and never waits for their write. They are
// written before any other batch, before a flush, and before the engine is closed. While the other engine takes no
// writes, for a full disk or a write stall, TryFlush fails and a close drops them. The next start then applies them
// again from the Raft log.
//
// Thread-safety: as Engine. Ownership: owns the other engine.
#pragma once

#include <cstddef>
#include <memory>

#include "storage/engine/engine.h"

namespace kvd::storage {

// In bytes of keys and values.
struct BufferOptions {
  // A larger batch, or one with a deletion, is written at once.
  size_t small_batch_bytes = 2048;
  // Once this much is collected, the next batch first writes it. An engine snapshot copies it.
  size_t buffer_bytes = 32768;
};

std::unique_ptr<Engine> BufferSmallBatches(std::unique_ptr<Engine> engine, const BufferOptions& options = {});

}  // namespace kvd::storage
