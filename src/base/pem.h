// Reads the blocks of a PEM text as people save it: with a byte order mark, in UTF-16, with any line ends, indented,
// with text around the blocks, or joined without a line end.
//
// Thread-safety: pure functions.
#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "absl/status/statusor.h"

namespace kvd::base {

struct PemBlock {
  std::string type;  // "CERTIFICATE", "EC PRIVATE KEY", ...
  std::string der;
  int line = 0;  // of BEGIN, from 1
  bool encrypted = false;
  std::string damage;  // why `der` is empty
};

// A block whose BEGIN follows other text on its line, such as a comment sign, is not returned.
std::vector<PemBlock> ReadPem(std::string_view text);

// Says what a text has, for an error message: "it is in DER or another binary form", "it has only: PUBLIC KEY".
std::string DescribePem(std::string_view text);

// The usable blocks in the strict form that OpenSSL reads. Errors: kInvalidArgument with the cause if there is none.
absl::StatusOr<std::string> NormalizePem(std::string_view text);

}  // namespace kvd::base
