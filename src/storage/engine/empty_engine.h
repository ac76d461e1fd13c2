// An engine without data, for a store that stands for a database which does not exist yet.
//
// Thread-safe. It never fails.
#pragma once

#include <memory>

#include "storage/engine/engine.h"

namespace kvd::storage {

// The engine discards every write, so its store must only be read.
std::unique_ptr<Engine> OpenEmptyEngine();

}  // namespace kvd::storage
