// Makes sure that no process of a shared store gets less than its options ask for, also after a takeover.
//
// Each option maps to one byte of the empty file shared/options, at the checksum of its text. A process holds a read
// lock on the bytes of its options. The serving process also holds write locks on all other bytes. So a process cannot
// ask for what the serving one lacks, and cannot serve while another one asks for what it lacks. The kernel releases
// the locks of a process that is killed. The texts must stay the same in later releases.
//
// Thread-compatible.
#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <string>

#include "client/waits.h"
#include "embed/descriptor.h"
#include "kvd/member.h"
#include "server/config/config.h"

namespace kvd::embed {

class SharedOptions {
 public:
  // `config` does not have the store's socket yet.
  SharedOptions(const Member::Options& options, const server::Config& config);

  // Errors: kFailedPrecondition, with the option that the serving process lacks; those of `limit` and of the file system.
  Status Ask(const std::string& path, const Limit& limit);
  // False if another process asks for an option that this one lacks. REQUIRES: Ask.
  bool BeginServing();
  void EndServing();

 private:
  void Add(const std::string& name, const std::string& value);
  bool LockOthers(int type) const;
  // A length of 0 locks all bytes from `first` on.
  bool Lock(int type, int64_t first, int64_t length) const;

  std::map<int64_t, std::string> names_;  // by their byte
  std::unique_ptr<Descriptor> file_;
};

}  // namespace kvd::embed
