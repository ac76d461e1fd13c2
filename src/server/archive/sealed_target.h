// Encrypts the files of an archive with AES-256-GCM. Names stay readable: indexes, revisions and times.
//
// An encrypted file is "kvdseal1", a salt of 32 bytes, and chunks. A chunk is 1 MiB of the file, encrypted, and
// a tag of 16 bytes; the last one may be shorter. Each file has a key of its own: HKDF-SHA256 of the operator's
// key, the salt, and the file's path. The nonce of a chunk is its number (11 bytes, big-endian) and a byte that
// is 1 for the last chunk. So no chunk can be changed, left out, moved or taken from another file unnoticed.
#pragma once

#include <memory>
#include <string>

#include "absl/status/statusor.h"
#include "server/archive/target.h"

namespace kvd::base {
class FileSystem;
}

namespace kvd::server::archive {

// 32 random bytes as 64 hexadecimal digits, as `openssl rand -hex 32` prints them. Errors: kInvalidArgument;
// those of the file system.
absl::StatusOr<std::string> ReadKeyFile(base::FileSystem& fs, const std::string& path);

// `key`: empty to use `target` without encryption. Errors of Get: kFailedPrecondition if the file is encrypted and
// there is no key, or the other way round; kDataLoss if it was encrypted with another key, or is damaged.
std::unique_ptr<Target> SealTarget(std::unique_ptr<Target> target, std::string key);

}  // namespace kvd::server::archive
