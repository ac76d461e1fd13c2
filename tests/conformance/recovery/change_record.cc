// Changes what a stopped member has stored, as a faulty disk or program might:
//
//   conformance_change_record DATA-DIR OLD NEW
//
// replaces OLD by NEW, which is as long, in every record. Prints how many records that were.
#include <fstream>
#include <iostream>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "storage/engine/rocks_engine.h"
#include "storage/records.h"

using kvd::storage::Table;

int main(int argc, char** argv) {
  if (argc != 4 || std::string(argv[2]).size() != std::string(argv[3]).size()) return 2;
  const std::string databases = std::string(argv[1]) + "/member/rocksdb/", old_text = argv[2];
  std::string active;
  std::ifstream(databases + "ACTIVE") >> active;
  kvd::storage::RocksOptions options;
  options.create_if_missing = false;
  auto engine = kvd::storage::OpenRocksEngine(databases + active, options);
  if (!engine.ok()) {
    std::cerr << engine.status() << "\n";
    return 1;
  }
  std::vector<std::pair<std::string, std::string>> changed;
  for (Table table : {Table::kRevision, Table::kLatest}) {
    auto it = (*engine)->NewIterator(
        {.lower = kvd::storage::TableKey(table, {}), .upper = kvd::storage::TableEnd(table)});
    for (; it->Valid(); it->Next()) {
      std::string record(it->value());
      const size_t at = record.find(old_text);
      if (at == std::string::npos) continue;
      changed.emplace_back(it->key(), record.replace(at, old_text.size(), argv[3]));
    }
  }
  std::unique_ptr<kvd::storage::WriteBatch> batch = (*engine)->NewBatch();
  for (const auto& [key, record] : changed) batch->Put(key, record);
  (*engine)->Write(*batch);
  (*engine)->Flush();
  std::cout << changed.size() << "\n";
}
