// A storage engine in memory, for tests and the simulation. Thread-safe.
#pragma once

#include <cstdint>
#include <memory>

#include "base/file_system.h"
#include "storage/engine/engine.h"

namespace kvd::storage {

// What an engine in memory has stored. It outlives the engine, as files outlive a process.
class ModelDisk;
// `checkpoint`: a directory in `files` to begin with.
std::shared_ptr<ModelDisk> NewModelDisk(base::FileSystem* files = nullptr,
                                        const std::string& checkpoint = "");
// Opens an engine in memory. Its state is that of the last flush, as after a crash of the engine before. Only
// one engine at a time may use a disk. If `flush_every_batches` is not 0, the engine flushes itself after
// each so many batches. Checkpoints need `files`.
std::unique_ptr<Engine> OpenModelEngine(std::shared_ptr<ModelDisk> disk, uint64_t flush_every_batches = 0,
                                        base::FileSystem* files = nullptr);

// From now on, values that contain `text` cannot be read from this disk.
// With an `error` number the reads fail, and the values are intact once `text` is empty again.
void DamageValues(ModelDisk& disk, std::string text, int error = 0);
// The engine that has this disk open takes no more writes, as after a failed sync.
void FailWrites(ModelDisk& disk);

}  // namespace kvd::storage
