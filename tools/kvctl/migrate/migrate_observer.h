// Reads the state of a cluster for `kvctl migrate`.
//
// Thread-compatible. All calls block.
#pragma once

#include <cstdint>
#include <memory>
#include <set>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "client.h"
#include "migrate/migrate_plan.h"

namespace kvd::ctl {

class MigrateObserver {
 public:
  // `options` name one member or more; the others are found through them. Errors: those of Client::Create.
  static absl::StatusOr<std::unique_ptr<MigrateObserver>> Create(const GlobalOptions& options);

  // A record that migrate must not act on gives a state with a refusal. Errors: the text of the call that failed.
  absl::StatusOr<MigrateState> Observe();

  // The mod revision of the last record that Observe has read.
  int64_t record_revision() const { return record_revision_; }

  // This run writes the record, so Observe does not doubt it.
  void Trust(const Replacement& record) { trusted_.insert(ReplacementToJson(record)); }
  // The same for the record with this mod revision, which the operator has checked.
  void TrustRevision(int64_t revision) { trusted_revision_ = revision; }

  // A client of the members that stay where they are while one is replaced. Valid until the next Observe.
  Client& client() { return *link_->client; }

  // Whether anything answers at one of these client URLs.
  bool Answers(const google::protobuf::RepeatedPtrField<std::string>& urls);

  // Whether the members have the same data, compared at one revision that all of them have.
  struct Comparison {
    int64_t revision = 0;
    std::string difference;  // the members' hashes; empty if they are equal
  };
  // Waits until every member has the revision. Repeats the comparison while compactions disturb it. Errors: the
  // text of the call that failed.
  absl::StatusOr<Comparison> CompareData(const MigrateState& state);

 private:
  struct Link {
    GlobalOptions options;  // the client refers to them
    std::unique_ptr<Client> client;
  };
  enum class Hashes { kEqual, kDifferent, kAgain };

  explicit MigrateObserver(std::unique_ptr<Link> link) : link_(std::move(link)) {}
  static absl::StatusOr<std::unique_ptr<Link>> Connect(const GlobalOptions& options);

  // Asks the member itself, and completes *member with the answers.
  void Ask(const std::vector<std::string>& urls, MigrateMember* member, MigrateState* state);
  absl::Status ReadReplacement(MigrateState* state);
  // Takes a record that must not be acted on out of *state.
  absl::Status CheckReplacement(MigrateState* state);
  // A role other than root that may write the record while authentication is on; empty if there is none.
  absl::StatusOr<std::string> FindOtherWriter();
  absl::Status ReadAlarms(MigrateState* state);
  absl::Status LeaveReplacedMember(const MigrateState& state);
  absl::StatusOr<Hashes> CompareOnce(const MigrateState& state, absl::Time deadline, Comparison* result);

  std::unique_ptr<Link> link_;
  uint64_t newest_term_ = 0;     // of the answers to the current Observe
  int64_t record_revision_ = 0;  // the mod revision of the record that it has read
  int64_t trusted_revision_ = 0;
  std::set<std::string> trusted_;  // records, as JSON
};

}  // namespace kvd::ctl
