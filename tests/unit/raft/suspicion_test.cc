#include "raft/suspicion.h"

#include <string_view>

#include "gtest/gtest.h"

namespace kvd::raft {
namespace {

constexpr int kTimeout = 10;
constexpr int kNever = -1;

// A digit is a silence of the leader that has ended. The letters are in the switch.
void Play(Suspicion& suspicion, char event) {
  const auto tick = [&](int ticks) {
    for (int i = 0; i < ticks; ++i) suspicion.Tick();
  };
  switch (event) {
    case 'c':
      return suspicion.OnConsent(true);
    case 'n':
      return suspicion.OnConsent(false);
    case 'r':
      return suspicion.Reset();
    case 'a':
      return suspicion.Take(Suspicion::Part::kAsks);
    case 's':
      return suspicion.Take(Suspicion::Part::kSupports);
    case 'e':
      return suspicion.OnEarlyElection();
    case 'f':
      return suspicion.OnFormerLeaderHeard();
    case 'd':
      return suspicion.OnDeposed();
    case 't':
      return tick(1);
    case 'T':
      return tick(kTimeout - 1);
    case 'M':
      return tick(Suspicion::kCalmTicks - 1);
    default:
      return suspicion.OnLeaderHeard(event - '0');
  }
}

TEST(Suspicion, Events_DecideWhenAFollowerAsksAndAgrees) {
  struct Case {
    std::string_view what;
    std::string_view events;
    int asks_after;
    int agrees_after;
    int least_patience = 4;
  };
  for (const Case& c : std::initializer_list<Case>{
           {"a leader that consents", "c", 4, 3},
           {"a leader that has not said so", "", kNever, 10},
           {"a leader of etcd", "n", kNever, 10},
           {"the consent of an earlier leader", "cr", kNever, 10},
           {"other timers at this member", "c3MtMt", kNever, 10, 0},
           {"a patience above the timeout", "c", kNever, 10, 12},
           {"ticks that are not in step", "c1202", 4, 3},
           {"a late heartbeat", "c3", 6, 5},
           {"a later one", "c34", 8, 7},
           {"a shorter silence lowers nothing", "c43", 8, 7},
           {"half the timeout", "c5", kNever, 10},
           {"more than that", "c9Mt", 9, 8},
           {"the patience outlives the leader", "c3rc", 6, 5},
           {"almost a calm minute", "c3M", 6, 5},
           {"a calm minute", "c3M2t", 5, 4},
           {"a minute that was not calm", "c3M3t", 6, 5},
           {"many calm minutes", "c3MtMtMtMt", 4, 3},
           {"a replaced leader returns soon", "eTfc", kNever, 10},
           {"it returns after the timeout", "eTtfc", 4, 3},
           {"it was not replaced early", "fc", 4, 3},
           {"this member was deposed", "dc", kNever, 10},
           {"six minutes later", "dcMtMtMtMtMtMt", 4, 3},
           {"it asks already", "ca", kNever, 3},
           {"it supports another member", "cs", kNever, 3},
           {"the leader ends that", "cs1", 4, 3},
           {"a new term ends that", "csrc", 4, 3},
       }) {
    Suspicion suspicion(c.least_patience, kTimeout);
    for (const char event : c.events) Play(suspicion, event);
    for (int silence = 0; silence < 2 * kTimeout; ++silence) {
      EXPECT_EQ(suspicion.Begins(silence), c.asks_after != kNever && silence >= c.asks_after) << c.what;
      EXPECT_EQ(suspicion.Agrees(silence), silence >= c.agrees_after) << c.what;
    }
  }
}

}  // namespace
}  // namespace kvd::raft
