// Finds out where this process spends its processor time. For each 10 ms of it a signal interrupts a thread, and the
// stack of that thread is recorded.
//
//   std::unique_ptr<CpuProfile> profile = CpuProfile::Start(std::chrono::seconds(30));
//   ... 30 seconds later:
//   std::string file = profile->Finish();  // for `go tool pprof PROGRAM FILE`
//
// Stacks follow the frame pointers. Below a function of a library that was built without them, callers can be missing.
//
// Thread-safety: thread-compatible. A process has one profile at a time, and nothing else may use SIGPROF.
#pragma once

#include <memory>
#include <string>

#include "base/clock.h"

namespace kvd::server {

class CpuProfile {
 public:
  // Records for up to `longest`. Null if another profile is being made.
  static std::unique_ptr<CpuProfile> Start(base::Nanos longest);
  ~CpuProfile();
  CpuProfile(const CpuProfile&) = delete;
  CpuProfile& operator=(const CpuProfile&) = delete;

  // Ends the recording, and returns the profile in the format of gperftools.
  std::string Finish();

 private:
  struct Samples;
  explicit CpuProfile(std::unique_ptr<Samples> samples);
  void Stop();

  std::unique_ptr<Samples> samples_;
  bool running_ = true;
};

}  // namespace kvd::server
