// Compares the options of the processes of a shared store (docs/decisions/0052-the-library-as-a-guest.md). Options for
// durability, addresses and security are *binding*: no process gets less than it asks for. All others are *tuning*.
//
// Each option maps to one byte of the empty file shared/options, at the checksum of its text. A process holds a read
// lock on the bytes of its binding options. The serving process write-locks each byte that none of its options has.
// So a process cannot ask for what the serving one lacks, and cannot serve while another one asks for what it lacks. The
// kernel releases the locks of a process that is killed. The texts must stay the same in later releases.
//
// In shared/tuning, a process holds a read lock at the checksum of the name of each of its tuning options. The
// history is the exception (shared_history.h).
//
// Thread-compatible.
#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <set>
#include <string>
#include <utility>

#include "client/waits.h"
#include "embed/descriptor.h"
#include "embed/shared_history.h"
#include "embed/shared_presence.h"
#include "kvd/member.h"
#include "server/config/config.h"

namespace kvd::embed {

class SharedOptions {
 public:
  // `config` does not have the store's socket yet.
  SharedOptions(const Member::Options& options, const server::Config& config);

  // Logs a warning for tuning that the serving process lacks. Errors: kFailedPrecondition, with the binding option that it
  // lacks; errors of `limit` and of the file system. Call it before the other functions.
  Status Ask(const std::string& directory, const server::Config& config, const Limit& limit);
  // It stays in its place when this object is moved.
  SharedHistory& history() { return *history_; }
  const SharedPresence& presence() const { return presence_; }
  // Whether Ask has logged a warning. True only once.
  bool TakeMissedTuning() { return std::exchange(missed_tuning_, false); }
  // Whether another process sets a tuning option that this one leaves at its default. The history does not count.
  bool OthersHaveMoreTuning() const;
  // False if another process has a binding option that this one lacks.
  bool BeginServing();
  void EndServing();

 private:
  using Names = std::map<int64_t, std::string>;  // by their byte in shared/options

  void Add(Names& names, const std::string& name, const std::string& value);
  Status AskBinding(const Limit& limit);
  Status AnnounceTuning();
  bool LockOthers(int type) const;

  Names binding_;
  Names tuning_;
  std::set<int64_t> own_bytes_;     // in shared/options
  std::set<int64_t> tuning_bytes_;  // in shared/tuning
  std::unique_ptr<Descriptor> options_file_;
  std::unique_ptr<Descriptor> tuning_file_;
  std::unique_ptr<SharedHistory> history_;
  SharedPresence presence_;
  bool missed_tuning_ = false;
};

}  // namespace kvd::embed
