// Gives the arguments of kvd/c.h their C++ types. C does not check the values of enumerations, so this does.
//
// Threads: one at a time uses a CArguments.
#pragma once

#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "embed/c/c_call.h"
#include "kvd/c.h"
#include "kvd/kvd.h"

namespace kvd::embed {

inline std::string_view FromC(kvd_bytes bytes) {
  return {bytes.data, bytes.size};
}
inline std::string FromC(const char* text) {
  return text == nullptr ? "" : text;
}
std::vector<std::string> FromC(const char* const* texts, size_t count);
inline DataPath DataPathFromC(const char* path) {
  return path == nullptr ? DataPath() : DataPath(path);
}
WriteOptions FromC(const kvd_write_options* options);

// After an invalid argument the conversions return defaults, and status() has the error.
class CArguments {
 public:
  const Status& status() const { return status_; }

  // As BeginCall, if the arguments were valid.
  template <typename Start>
  kvd_call* Begin(int64_t timeout_ms, Start start) const {
    return status_.ok() ? BeginCall(timeout_ms, std::move(start)) : EndedCall(status_);
  }

  // The constants of kvd/c.h have the order of those in C++.
  template <typename Enum>
  Enum Choice(int value, Enum last, std::string_view what) {
    if (value >= 0 && value <= static_cast<int>(last)) return static_cast<Enum>(value);
    Refuse(std::to_string(value) + " is not a valid " + std::string(what));
    return {};
  }
  KeyRange Range(const kvd_range& range);
  ReadOptions Reading(const kvd_read_options* options);
  Txn Transaction(const kvd_txn* txn, int depth = 0);
  Member::Options MemberOptions(const kvd_member_options* options);

 private:
  void Refuse(std::string why);
  Op Operation(const kvd_op& op, int depth);

  Status status_;
};

}  // namespace kvd::embed
