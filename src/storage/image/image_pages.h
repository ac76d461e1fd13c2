// Builds the pages of an etcd database file, in bbolt's format and in the order of the file.
//
// Keys come in order, so each tree is built from its leaves upwards in one pass. Memory holds two pages per
// level of one tree and the pages that the caller has not taken, whatever the size of the database. The first
// pages of the file name its root and its size, so they are known last.
#pragma once

#include <cstdint>
#include <memory>
#include <string>
#include <string_view>

#include "absl/status/status.h"

namespace kvd::storage::image {

// The same calls give the same pages. Thread-compatible.
class ImagePages {
 public:
  ImagePages();
  ~ImagePages();

  // Starts the bucket that the next calls of Put write to. A bucket may stay empty.
  // Errors of both: kInvalidArgument for names or keys that do not ascend, are empty, or exceed the limits of
  // the format (32768 bytes; values 2 GiB).
  absl::Status BeginBucket(std::string_view name);
  // REQUIRES: BeginBucket was called.
  absl::Status Put(std::string_view key, std::string_view value);
  // Completes the trees. No BeginBucket or Put may follow.
  void Finish();

  // Take returns the complete pages since its last call. The first page belongs at the offset kHeadBytes.
  size_t ready_bytes() const;
  std::string Take();

  static constexpr uint64_t kHeadBytes = uint64_t{3} * 4096;
  // The first kHeadBytes of the file, and the size of the file. REQUIRES: Finish was called.
  std::string Head() const;
  uint64_t size_bytes() const;

 private:
  class Impl;
  std::unique_ptr<Impl> impl_;
};

}  // namespace kvd::storage::image
