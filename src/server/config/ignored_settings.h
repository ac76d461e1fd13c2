// Settings that the operator has written and that would not count: those that --config-file hides, and misspelled ones.
// etcd ignores all of them. kvd refuses the start where that would cost protection or data. Private to server/config.
//
// Thread-safety: functions of their arguments. The reasons to refuse go to the draft.
#pragma once

#include <cstddef>
#include <map>
#include <string>
#include <string_view>

#include "server/config/flag.h"
#include "server/config/variables.h"

namespace kvd::server::config_internal {

// Whether the flag belongs to TLS, the audit log or the archive.
bool IsProtective(const Flag& flag);
// Whether `draft` has the default value of the flag.
bool IsAtDefault(const Flag& flag, const Draft& draft);
// Whether `word` is `name`, apart from letter case, punctuation, and one mistake for every `letters_per_mistake` letters.
bool IsMisspelled(std::string_view word, std::string_view name, size_t letters_per_mistake);

// `draft` has the settings of the configuration file, before Finish. `arguments`: the values of the flags by their names.
void CheckHiddenByFile(const std::map<std::string, std::string>& arguments, const Variables& variables,
                       const HostAccess& host_access, Draft& draft);
// Looks at the unknown keys and variables that the warnings of `draft` name.
void CheckUnknownNames(const Variables& variables, Draft& draft);

}  // namespace kvd::server::config_internal
