// Finds the flags and variables with which a file starts etcd: a systemd unit, a file of variables, a script, a
// Kubernetes manifest or a Compose file.
//
// Thread-safety: a pure function.
#pragma once

#include <map>
#include <string>
#include <string_view>
#include <vector>

namespace kvd::ctl {

struct EtcdStart {
  std::vector<std::string> args;
  std::map<std::string, std::string> variables;
  // Flags and variables whose values are filled in at the start, such as $HOSTNAME. They are not among the others.
  std::vector<std::string> unknown;
  bool is_whole = true;  // no other file adds settings
};

struct EtcdStarts {
  std::vector<EtcdStart> starts;
  std::vector<std::string> remarks;  // about lines that programs read in different ways
};

// `text`: UTF-8 with "\n" at the ends of lines.
EtcdStarts FindEtcdStarts(std::string_view text);

}  // namespace kvd::ctl
