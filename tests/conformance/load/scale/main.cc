// kvd-scale: puts an unusually high load on a member, checks the answers and prints figures.
//
//   kvd-scale MODE endpoint=ADDRESS pid=PROCESS NAME=VALUE...
//
// Exit code 0: all checks have passed.
#include <string>

#include "support.h"

int main(int argc, char** argv) {
  if (argc < 2)
    kvd::scale::Fail("usage: kvd-scale watchers|slow-reader|list|streamed-list|leases name=value...");
  const std::string mode = argv[1];
  const kvd::scale::Arguments arguments(argc, argv);
  if (mode == "watchers") {
    kvd::scale::RunWatchers(arguments);
  } else if (mode == "slow-reader") {
    kvd::scale::RunSlowReader(arguments);
  } else if (mode == "list" || mode == "streamed-list") {
    kvd::scale::RunList(arguments, mode == "streamed-list");
  } else if (mode == "leases") {
    kvd::scale::RunLeases(arguments);
  } else {
    kvd::scale::Fail("there is no mode " + mode);
  }
  return 0;
}
