// The rules of a start, as tables. A row names what holds for the member in words; see Situation.
#include "server/start/plan.h"

#include <optional>
#include <set>
#include <string>

#include "absl/strings/str_split.h"
#include "gtest/gtest.h"

namespace kvd::server {
namespace {

using enum StartKind;
using Bar = StartBar;
using Objection = StartObjection;
using Search = StartSearch;

// Without words: one of three members restarts with intact data, and nobody else has a quorum.
struct Situation {
  explicit Situation(const std::string& text) : words(absl::StrSplit(text, ' ', absl::SkipEmpty())) {
    const bool is_alone = Has("alone");
    config.initial_cluster = is_alone ? "m1=http://a:1" : "m1=http://a:1,m2=http://b:1,m3=http://c:1";
    config.force_new_cluster = Has("--force");
    if (Has("--skip-leader")) config.skip_start_checks = {"leader"};
    if (Has("--existing")) config.initial_cluster_state = ClusterState::kExisting;
    if (Has("--discovery")) config.discovery_url = "http://d.example/token";

    facts.has_data = !Has("empty");
    facts.members.resize(is_alone ? 1 : 3);
    facts.was_refused = Has("was-refused");
    facts.was_forced = Has("was-forced") || facts.was_refused;
    facts.was_removed = Has("removed");
    if (Has("lost-log")) facts.lost_log = "the log lacks entries";
    if (Has("no-database")) facts.database_damage = "a table is damaged";
    if (Has("unreadable")) facts.failover_damage = absl::DataLossError("member/failover is damaged");
    if (Has("chosen")) Record(failover_event::Chosen{.own = {}, .members = {}});
    if (Has("chosen-by-force")) Record(failover_event::Chosen{.own = {}, .members = {}, .is_forced = true});
    if (Has("restored")) Record(failover_event::Restored{.is_alone = true});
    if (Has("served")) Record(failover_event::Confirmed{});
    if (Has("cancelled")) Record(failover_event::QuorumFound{"http://b:1"});
    if (Has("shut-down")) facts.failover.set_state(FailoverRecord::SUPERSEDED);

    if (Has("quorum")) answers.quorum_url = "http://b:1";
    if (Has("admitted")) answers.cluster.mode = StartMode::kJoin;
    EXPECT_TRUE(words.empty()) << "unknown word " << *words.begin();
  }
  bool Has(const std::string& word) { return words.erase(word) > 0; }
  void Record(const FailoverEvent& event) { facts.failover = After(facts.failover, event); }

  std::set<std::string> words;
  Config config = DefaultConfig();
  StartFacts facts;
  StartAnswers answers;
};

TEST(BarOf, Table) {
  const std::pair<const char*, Bar> rows[] = {
      {"", Bar::kNone},
      {"restored", Bar::kNone},
      {"empty", Bar::kNone},
      {"empty shut-down", Bar::kNone},
      {"empty alone --force", Bar::kNone},
      {"empty --force", Bar::kNothingToForce},
      {"empty chosen", Bar::kNothingToForce},
      {"empty alone --force --existing", Bar::kNothingToForce},
      {"empty alone --force --discovery", Bar::kNothingToForce},
      // The first cause counts.
      {"removed unreadable lost-log", Bar::kRemoved},
      {"removed shut-down", Bar::kRemoved},
      {"unreadable lost-log", Bar::kUnreadableRecord},
      {"shut-down lost-log", Bar::kShutDown},
      {"lost-log", Bar::kLostLog},
      // A forced start overrides all of them, except a cancelled recovery.
      {"--force removed unreadable lost-log", Bar::kNone},
      {"--force shut-down", Bar::kNone},
      {"chosen removed lost-log", Bar::kNone},
      {"restored cancelled", Bar::kShutDown},
      {"restored cancelled --force --skip-leader", Bar::kShutDown},
  };
  for (const auto& [words, bar] : rows) {
    const Situation situation(words);
    EXPECT_EQ(BarOf(situation.config, situation.facts), bar) << words;
  }
}

TEST(Decide, Table) {
  constexpr std::optional<bool> kUnchanged;
  const struct {
    const char* words;
    Search search;
    StartKind kind;
    std::optional<bool> marks_forced;
    Objection objection = Objection::kNone;
  } rows[] = {
      {"empty", Search::kNone, kFound, false},
      {"empty admitted", Search::kNone, kJoin, false},
      {"empty alone --force", Search::kNone, kFound, true},

      {"", Search::kOtherSide, kRestart, false},
      {"--existing --discovery", Search::kOtherSide, kRestart, false},
      {"--skip-leader", Search::kOtherSide, kRestart, false},
      {"restored served", Search::kOtherSide, kRestart, false},
      {"no-database", Search::kNone, kRestart, false},

      {"alone restored", Search::kOldQuorum, kFirstService, false},
      {"alone restored quorum", Search::kOldQuorum, kFirstService, false, Objection::kCancelled},
      {"alone restored --skip-leader", Search::kNone, kFirstService, false},
      {"restored no-database", Search::kNone, kFirstService, false},

      {"chosen", Search::kOldQuorum, kFailover, kUnchanged},
      {"chosen quorum", Search::kOldQuorum, kFailover, kUnchanged, Objection::kCancelled},
      {"chosen --skip-leader", Search::kNone, kFailover, kUnchanged},
      {"chosen --force was-forced", Search::kOldQuorum, kFailover, kUnchanged},
      // After a crash in a forced start, with and without the flag.
      {"chosen-by-force --force", Search::kOldQuorum, kFailover, true},
      {"chosen-by-force", Search::kOldQuorum, kFailover, true},

      {"--force", Search::kAnyQuorum, kForcedRecovery, true},
      {"--force alone restored", Search::kAnyQuorum, kForcedRecovery, true},
      {"--force alone restored quorum", Search::kAnyQuorum, kForcedRecovery, true, Objection::kCancelled},
      {"--force alone restored --skip-leader quorum", Search::kAnyQuorum, kForcedCopy, true,
       Objection::kWouldSplit},
      {"--force quorum", Search::kAnyQuorum, kForcedRecovery, true, Objection::kWouldSplit},
      {"--force alone quorum", Search::kAnyQuorum, kForcedRecovery, true, Objection::kWouldSplit},
      {"--force alone shut-down quorum", Search::kAnyQuorum, kForcedRecovery, true, Objection::kWouldSplit},
      {"--force --skip-leader", Search::kAnyQuorum, kForcedCopy, true},
      {"--force --skip-leader quorum", Search::kAnyQuorum, kForcedCopy, true, Objection::kWouldSplit},

      {"--force was-forced", Search::kNone, kForcedRecovery, true, Objection::kFlagLeftOver},
      {"--force was-forced alone shut-down", Search::kNone, kForcedRecovery, true, Objection::kFlagLeftOver},
      {"--force was-refused alone", Search::kNone, kForcedRecovery, true, Objection::kFlagLeftOver},
      {"--force was-forced --skip-leader", Search::kNone, kForcedCopy, true, Objection::kFlagLeftOver},
      {"--force was-forced alone", Search::kNone, kStillForced, true},
      {"--force was-forced alone --skip-leader", Search::kNone, kStillForced, true},
      {"--force was-forced alone restored quorum", Search::kOldQuorum, kStillForced, true,
       Objection::kCancelled},
  };
  for (const auto& row : rows) {
    SCOPED_TRACE(row.words);
    const Situation situation(row.words);
    ASSERT_EQ(BarOf(situation.config, situation.facts), Bar::kNone);
    EXPECT_EQ(SearchFor(situation.config, situation.facts), row.search);
    const StartPlan plan = Decide(situation.config, situation.facts, situation.answers);
    EXPECT_EQ(plan.kind, row.kind);
    EXPECT_EQ(plan.marks_forced, row.marks_forced);
    EXPECT_EQ(plan.objection, row.objection);
  }
}

}  // namespace
}  // namespace kvd::server
