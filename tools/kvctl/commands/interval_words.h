// Intervals of keys in commands about permissions: KEY [END], --prefix and --from-key.
#pragma once

#include <string>
#include <string_view>

#include "absl/types/span.h"
#include "exit.h"
#include "flag_set.h"

namespace kvd::ctl {

class IntervalWords {
 public:
  void DefineFlags(FlagSet& flags);
  // `words`: KEY, and perhaps END. Errors: kExitBadArgs.
  Exit Read(absl::Span<const std::string> words, std::string* key, std::string* range_end) const;

 private:
  bool prefix_ = false;
  bool from_key_ = false;
};

// "[a, b)" or "[a, <open ended>". REQUIRES: !range_end.empty()
std::string IntervalText(std::string_view key, std::string_view range_end);

}  // namespace kvd::ctl
