// Rewrites the database of a stopped member into small table files, for engine_drill.py:
//
//   drill_split_tables DATABASE-DIRECTORY
//
// A megabyte of data then has what otherwise takes hundreds: a level with several files for each table.
#include <iostream>

#include "storage/engine/rocks_engine.h"

int main(int argc, char** argv) {
  if (argc != 2) return 2;
  kvd::storage::RocksOptions options;
  options.create_if_missing = false;
  options.target_file_bytes = 48 << 10;
  auto engine = kvd::storage::OpenRocksEngine(argv[1], options);
  if (!engine.ok()) {
    std::cerr << engine.status() << "\n";
    return 1;
  }
  (*engine)->CompactRange({}, {});
  return 0;
}
