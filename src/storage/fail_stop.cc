#include "storage/fail_stop.h"

#include <atomic>
#include <cstdlib>

#include "base/log.h"

namespace kvd::storage {
namespace {

std::atomic<DamageHandler> damage_handler{nullptr};

}  // namespace

void SetDamageHandler(DamageHandler handler) {
  damage_handler = handler;
}

void StopForDamage() {
  base::FlushLogging();
  if (const DamageHandler handler = damage_handler; handler != nullptr) handler();
  std::abort();
}

}  // namespace kvd::storage
