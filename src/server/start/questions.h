// What a member with data asks the other members before it starts. bootstrap/ asks for a member without data.
//
// Thread-safety: a function of its arguments. It blocks on the network and the disk, and changes no data.
#pragma once

#include "net/tls/tls_context.h"
#include "server/start/plan.h"

namespace kvd::server {

// For the feature gate InitialCorruptCheck, which compares the hashes of the members.
struct HashRequests {
  std::shared_ptr<const net::TlsContext> tls;  // for https URLs; may be null
  int cancel_fd = -1;                          // the check ends with kCancelled once it is readable
};

// Some answers refuse the start by themselves, such as that of a running clone. The result has the others,
// for Decide. Between the questions it also checks the database. Errors: the refusal; kCancelled.
absl::StatusOr<StartAnswers> AskOthers(const Config& config, const StartFacts& facts, MemberDisk& disk,
                                       const BootstrapEnvironment& environment, const HashRequests& hashes);

}  // namespace kvd::server
