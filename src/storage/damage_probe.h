// Lets a background check look for damage without ending the process (fail_stop.h).
//
// While a probe exists, damage makes an iterator of its thread invalid, makes Engine::Get find nothing, and lets
// Engine::VerifyFile and Store::HashLargeRecords return. The probe then has the error. So what the thread reads may be
// incomplete, and must not reach a client.
//
// Thread-safety: a probe belongs to the thread that has created it. Probes do not nest.
#pragma once

#include <optional>
#include <string>
#include <utility>

namespace kvd::storage {

class DamageProbe {
 public:
  DamageProbe() { current_ = this; }
  ~DamageProbe() { current_ = nullptr; }
  DamageProbe(const DamageProbe&) = delete;
  DamageProbe& operator=(const DamageProbe&) = delete;

  // The first error; nothing if there was none.
  const std::optional<std::string>& damage() const { return damage_; }

  // For the code that finds damage. False if this thread has no probe: the caller has to end the process.
  static bool Report(std::string error) {
    if (current_ == nullptr) return false;
    if (!current_->damage_) current_->damage_ = std::move(error);
    return true;
  }

 private:
  static inline thread_local DamageProbe* current_ = nullptr;
  std::optional<std::string> damage_;
};

}  // namespace kvd::storage
