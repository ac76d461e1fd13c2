// What happens when a database turns out to be damaged while it is read or written. No caller can go on, because
// a wrong or incomplete result must not reach a client.
//
// Thread-safety: thread-safe.
#pragma once

namespace kvd::storage {

// Runs on the thread that has found the damage, which may hold any lock of the store. The handler may replace the
// process. If it returns, the process aborts.
using DamageHandler = void (*)();
// There is one handler for the process. Null: none.
void SetDamageHandler(DamageHandler handler);

// Flushes the log, calls the handler and aborts. The caller has logged the damage.
[[noreturn]] void StopForDamage();

}  // namespace kvd::storage
