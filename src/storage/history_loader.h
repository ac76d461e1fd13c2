// Reads the versions of all keys from the history, for a store that is being opened.
//
// A helper executor reads ahead in short tasks, while the caller does other work. The caller reads a chunk itself
// if none is ready. Therefore it needs no progress of the helper, and may run on the helper's thread.
//
// Thread-safety: thread-compatible. Ownership: borrows the engine, which no task uses after the destructor. The
// helper must outlive the loader.
#pragma once

#include <cstddef>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "base/executor.h"
#include "storage/engine/engine.h"
#include "storage/index/key_index.h"

namespace kvd::storage {

class HistoryLoader {
 public:
  struct Record {
    KeyVersion version;
    uint32_t key_size = 0;
    uint32_t hash = kNotHashed;  // record_hash.h
    bool raised = false;         // IsRaisedRevision (records.h): it belongs to no key
  };
  // Consecutive records, revisions ascending.
  struct Chunk {
    std::vector<Record> records;
    std::string keys;      // the keys of `records`, one after the other
    bool last = false;     // no chunk follows
    bool damaged = false;  // the record after these does not decode; implies `last`
  };

  // The helper pauses while chunks of `max_ahead_bytes` wait. With 0 it does nothing.
  HistoryLoader(Engine& engine, base::Executor& helper, size_t max_ahead_bytes);
  ~HistoryLoader();
  HistoryLoader(const HistoryLoader&) = delete;
  HistoryLoader& operator=(const HistoryLoader&) = delete;

  // REQUIRES: no earlier chunk was the last.
  Chunk Next();

 private:
  class Reader;
  const std::shared_ptr<Reader> reader_;  // shared with the helper's task
};

}  // namespace kvd::storage
