// An operator's transfer of the leadership, and the time for which the new leader then ignores priorities
// (--move-leader-hold). The old leader announces that time to the new one before the transfer. The hold ends early
// when another member leads.
//
// Thread-safety: Move on any thread; the rest on the background executor. Ownership: borrows the parts; the executors
// must have stopped before it is destroyed.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "absl/base/thread_annotations.h"
#include "absl/functional/any_invocable.h"
#include "base/thread_role.h"
#include "common/errors/error.h"
#include "server/features/preferred_leader/leader_candidacy.h"

namespace kvd::server {

class LeaderHold {
 public:
  // Gets the time that the new leader has confirmed: 0 if it has not, nothing if it does not know priorities.
  using Done = absl::AnyInvocable<void(Error, std::optional<base::Nanos> hold)>;

  LeaderHold(base::Nanos hold, base::Nanos election_timeout, const LeaderCandidacy::Parts& parts);

  // Errors: as Replica::MoveLeader.
  void Move(uint64_t target, Done done);
  // The leader of `term` is about to move the leadership to this member.
  void OnAnnounced(base::Nanos hold, uint64_t term);
  // To be called several times a second.
  void Check();

  // Whether this leader may hand over for a priority. May ask its predecessor first, and is false meanwhile.
  bool AllowsTransfer();
  // The rest of the hold; 0 unless this member leads.
  base::Nanos left() const;

 private:
  void Announce(uint64_t target, const std::vector<std::string>& urls, Done done);
  void Transfer(uint64_t target, std::optional<base::Nanos> hold, Done done);
  void AskPredecessor() ABSL_EXCLUSIVE_LOCKS_REQUIRED(background_role_);
  base::Nanos Now() const { return parts_.background.clock().Monotonic(); }

  const base::Nanos hold_;
  const base::Nanos election_timeout_;
  const LeaderCandidacy::Parts parts_;

  base::ThreadRole background_role_;
  int under_way_ ABSL_GUARDED_BY(background_role_) = 0;  // moves, and questions to the predecessor
  // Begins when this member leads in `announced_in_` or later, unless `announced_until_` passes first.
  base::Nanos announced_ ABSL_GUARDED_BY(background_role_){0};
  uint64_t announced_in_ ABSL_GUARDED_BY(background_role_) = 0;
  base::Nanos announced_until_ ABSL_GUARDED_BY(background_role_){0};
  base::Nanos held_until_ ABSL_GUARDED_BY(background_role_){0};
  // The last other leader; 0 once it is known that it has not handed over without an announcement.
  uint64_t predecessor_ ABSL_GUARDED_BY(background_role_) = 0;
  base::Nanos followed_at_ ABSL_GUARDED_BY(background_role_){0};  // when it was last seen to lead
};

}  // namespace kvd::server
