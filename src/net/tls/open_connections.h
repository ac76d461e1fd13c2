// The connections of one TlsContext whose peer was verified. A connection is ended when the trusted file or a
// revocation list no longer admits its peer. For the source files of net/tls.
//
// Ending a connection shuts its socket down, so the owner sees what it sees when the peer leaves. No port and no
// protocol needs code of its own for this.
//
// Thread-safety: Add and Remove on any thread; the functions of a round on one thread at a time.
// Ownership: borrows the socket of each connection, from Add until Remove.
#pragma once

#include <atomic>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "base/mutex.h"
#include "net/tls/peer_check.h"

namespace kvd::net::tls_internal {

struct OpenConnection {
  int fd = -1;
  std::vector<X509Ptr> presented;
  bool is_outgoing = false;
  std::atomic<bool> is_ending{false};  // the next round ends it
  std::atomic<bool> ended{false};      // what the peer has sent must not be read any more

  // After Add, for the rounds only.
  Trust judged_by;
  std::shared_ptr<const Bundle> admitted_by;  // the last CAs that have accepted the peer
  std::optional<Refusal> refusal;             // by `judged_by`
  int refusals = 0;                           // rounds in a row
};

class OpenConnections {
 public:
  void Add(std::shared_ptr<OpenConnection> connection);
  // To be called before the socket is closed, because its number may then be used again.
  void Remove(const std::shared_ptr<OpenConnection>& connection);

  // A round looks at each connection once. One refusal proves nothing: a file that is rewritten in place can lack a CA
  // for a moment. The second one in a row warns the owner, and the third one ends the connection.
  //
  // BeginRound returns false if there is no connection. ContinueRound works for a few milliseconds, and returns
  // false when the round is complete. REQUIRES: `trust` has CAs, and is the same throughout a round.
  bool BeginRound();
  bool ContinueRound(const Trust& trust);

 private:
  void Judge(OpenConnection& connection, const Trust& trust);
  void End(const std::shared_ptr<OpenConnection>& connection, const Refusal& why);

  base::Mutex mutex_;
  std::set<std::shared_ptr<OpenConnection>> open_ ABSL_GUARDED_BY(mutex_);

  // Of the present round.
  std::vector<std::shared_ptr<OpenConnection>> waiting_;
  std::map<std::string, std::optional<Refusal>> verdicts_;  // many connections have the same certificates
};

}  // namespace kvd::net::tls_internal
