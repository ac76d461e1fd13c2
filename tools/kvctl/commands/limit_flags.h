// The parts of a limit for writes, as flags, columns and fields. `limit set`, `limit list` and the commands for
// tenants all go by LimitParts(), so a new part is one more row there.
//
// Thread-compatible. Ownership: LimitFlags borrows the flag set.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "absl/types/span.h"
#include "command_output.h"
#include "common/formats/write_limit.h"
#include "exit.h"
#include "flag_set.h"

namespace kvd::ctl {

struct LimitPart {
  int64_t WriteLimit::*value;
  const char* flag;
  const char* field;   // in JSON
  const char* column;  // in tables
  bool is_size;        // in bytes, and typed with a unit
  bool is_for_users;   // and not only for prefixes
  int64_t tenant_default;
  const char* help;

  // "-" for no limit.
  std::string Shown(const WriteLimit& limit) const;
};

absl::Span<const LimitPart> LimitParts();

// The field "prefix" or "user".
Node LimitSubject(const WriteLimit& limit);
// That field, and one for each part.
std::vector<Node> LimitFields(const WriteLimit& limit);

class LimitFlags {
 public:
  void Define(FlagSet& flags);
  // After the command line was parsed. Errors: kExitBadArgs.
  Exit Read(bool for_user);

  // The rest requires that Read has succeeded.
  bool has_any() const;
  // Whether no part is left that would keep its stored value.
  bool has_all() const;
  // Whether the flags may replace a limit that the user cannot read. An omitted --bytes-per-second then means no limit.
  bool may_replace() const;
  // The flags that has_all() asks for: "--max-bytes, --writes-per-second, --bytes-per-second".
  std::string Names() const;
  // Sets the parts whose flags were given.
  void ApplyTo(WriteLimit& limit) const;

 private:
  bool Applies(const LimitPart& part) const { return !for_user_ || part.is_for_users; }

  const FlagSet* flags_ = nullptr;
  std::vector<std::string> sizes_;  // as typed, by the place of the part
  WriteLimit given_;
  bool for_user_ = false;
};

}  // namespace kvd::ctl
