#include "commands/interval_words.h"

#include "base/key_interval.h"
#include "base/strings.h"

namespace kvd::ctl {

void IntervalWords::DefineFlags(FlagSet& flags) {
  flags.Bool("prefix", &prefix_, "every key with this prefix");
  flags.Bool("from-key", &from_key_, "every key from this one on");
}

Exit IntervalWords::Read(absl::Span<const std::string> words, std::string* key,
                         std::string* range_end) const {
  const std::string open_end(1, '\0');
  *key = words[0];
  if (prefix_ && from_key_) return Fail(kExitBadArgs, "--from-key and --prefix flags are mutually exclusive");
  if (key->empty()) {
    if (words.size() > 1 && !words[1].empty())
      return Fail(kExitBadArgs, "END has no effect after an empty key. Leave it out, or name the first key");
    // "\0" is the first key that a client can write.
    *key = open_end;
    if (prefix_ || from_key_) *range_end = open_end;
  } else if (words.size() > 1) {
    if (prefix_) return Fail(kExitBadArgs, "unexpected endkey argument with --prefix flag");
    if (from_key_) return Fail(kExitBadArgs, "unexpected endkey argument with --from-key flag");
    *range_end = words[1];
  } else if (prefix_) {
    *range_end = base::PrefixRangeEnd(*key);
  } else if (from_key_) {
    *range_end = open_end;
  }
  return Success();
}

std::string IntervalText(std::string_view key, std::string_view range_end) {
  if (base::KeyInterval::FromRequest(key, range_end).is_open()) {
    return base::StrCat("[", key, ", <open ended>");
  }
  return base::StrCat("[", key, ", ", range_end, ")");
}

}  // namespace kvd::ctl
