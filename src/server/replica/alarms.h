// The alarms that are raised in the cluster, kept in storage's alarm table in etcd's form (the key is an
// encoded etcdserverpb.AlarmMember, the value is empty).
//
// The table may hold an alarm whose type this version does not know, from another version or an etcd
// database. Such an alarm is listed and can be cleared, and has no other effect.
//
// Thread-safety: changes on the apply thread, reads from any.
#pragma once

#include <atomic>
#include <set>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "absl/base/thread_annotations.h"
#include "base/mutex.h"
#include "server/requests/alarm.h"

namespace kvd::server {

class Alarms {
 public:
  using Alarm = server::Alarm;

  // False if it changes nothing.
  bool Raise(const Alarm& alarm);
  bool Clear(const Alarm& alarm);
  void Reset();

  // Of this type, or all of them for kNone; by member.
  std::vector<Alarm> List(AlarmType type) const;
  // REQUIRES: HasEffect(type).
  bool IsRaised(AlarmType type) const {
    return (raised_.load(std::memory_order_acquire) & (1u << static_cast<int>(type))) != 0;
  }

  static std::string Encode(const Alarm& alarm);
  // The type may be unknown. False if the key is not an AlarmMember.
  static bool Decode(std::string_view key, Alarm* alarm);

 private:
  void Publish() ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);

  mutable base::Mutex mutex_;
  std::set<Alarm> alarms_ ABSL_GUARDED_BY(mutex_);
  std::atomic<unsigned> raised_{0};
};

}  // namespace kvd::server
