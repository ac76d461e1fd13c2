// The rule that chooses the next leader. Every automatic leadership transfer uses it (handover.h and
// leader_choice.h).
//
// Thread-safety: a pure function.
#pragma once

#include <cstdint>
#include <span>

#include "base/clock.h"

namespace kvd::server {

// A voter that could lead next. The fields after `id` are in the order of their weight.
struct NextLeader {
  uint64_t id = 0;
  bool failed = false;  // a recent transfer to it
  int fitness = 0;      // a kvdpb::Report::Fitness; a voter that is UNABLE comes last in any case
  bool serves = true;
  bool keeps_up = true;  // with the leader's log
  bool responds = true;
  bool archives = false;           // it can write the cluster's archive
  uint64_t priority = 0;           // 0 unless the voter is stable
  base::Nanos connected_since{0};  // monotonic; earlier is better
};

// The ID of the best voter, and among equal ones that of the first. 0 if `voters` is empty.
uint64_t ChooseNextLeader(std::span<const NextLeader> voters);

}  // namespace kvd::server
