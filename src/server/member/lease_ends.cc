#include "server/member/lease_ends.h"

#include "base/crc32c.h"
#include "base/log.h"
#include "base/protobuf_wire.h"
#include "server/membership/member_files.h"

namespace kvd::server {
namespace {

std::string EncodeEnds(uint64_t term, const Lessor::Ends& ends) {
  std::string bytes;
  base::AppendVarint(bytes, term);
  for (const auto& [id, end] : ends) {
    base::AppendVarint(bytes, static_cast<uint64_t>(id));
    base::AppendVarint(bytes, static_cast<uint64_t>(end.count()));
  }
  base::AppendVarint(bytes, base::Crc32c(0, bytes));
  return bytes;
}

}  // namespace

void WriteLeaseEnds(base::FileSystem& fs, const std::string& member_dir, uint64_t term,
                    const Lessor::Ends& ends) {
  if (ends.empty()) return;
  const absl::Status written = base::WriteFileAtomically(
      fs, base::JoinPath(member_dir, file_name::kLeaseEnds), EncodeEnds(term, ends));
  if (!written.ok()) KVD_LOG(kWarn, "leases do not expire until the next start", {"error", written});
}

Lessor::Ends ReadLeaseEnds(base::FileSystem& fs, const std::string& member_dir, uint64_t last_term) {
  const std::string bytes =
      base::ReadFile(fs, base::JoinPath(member_dir, file_name::kLeaseEnds)).value_or("");
  std::string_view rest = bytes;
  Lessor::Ends ends;
  uint64_t term = 0, id = 0, end = 0;
  base::ReadVarint(&rest, &term);
  while (base::ReadVarint(&rest, &id) && base::ReadVarint(&rest, &end)) ends.emplace_back(id, end);
  return EncodeEnds(last_term, ends) == bytes ? ends : Lessor::Ends();
}

}  // namespace kvd::server
