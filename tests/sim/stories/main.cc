// kvd-stories [--depth=STEPS] [--walks=NUMBER]
//
// From each beginning, tries all stories of world.h with up to so many steps, or one more for a new cluster,
// and with the judgements in every order. Then
// tries random stories that are much longer. Prints the first story that breaks each promise. Exit code 1 if there is one.
#include <deque>
#include <iostream>
#include <map>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "absl/container/flat_hash_set.h"
#include "absl/hash/hash.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_join.h"
#include "absl/strings/strip.h"
#include "base/random.h"
#include "promises.h"

namespace kvd::stories {
namespace {

constexpr int kStepsOfWalk = 30;

struct Story {
  World world{kMostMachines};
  std::vector<Step> steps = {};
  bool has_trial = false;
};

// A new cluster; one that was recovered on its machines; one that has left two old machines behind; one beside a rehearsal
// that began with a member's address; and one that lists a machine with a forgotten trial.
std::vector<Story> Beginnings() {
  std::vector<Story> stories(4);
  stories.push_back({.world = World(kMostMachines, /*has_trial=*/true), .has_trial = true});
  stories[3].steps = {{Step::kPowerFailure},
                      {Step::kClone, 3, 0},
                      {Step::kForceAsOriginal, 3},
                      {Step::kBeginService, 3},
                      {Step::kBootSide, 0}};
  const std::vector<Step> recovery = {{Step::kPowerFailure}, {Step::kRecover, 0}, {Step::kBeginService, 0}};
  stories[1].steps = stories[2].steps = recovery;
  stories[1].steps.insert(stories[1].steps.end(), {{Step::kJoin, 1, 0}, {Step::kJoin, 2, 0}});
  stories[2].steps.insert(stories[2].steps.end(), {{Step::kJoin, 3, 0}, {Step::kJoin, 4, 0}});
  for (Story& story : stories) {
    for (const Step step : story.steps) story.world.Take(step);
  }
  return stories;
}

class Search {
 public:
  // Judgements do not count for the depth, and a story has one rare step.
  void TryAll(Story first, int depth) {
    first.world.Begin(/*rare_steps=*/1);
    seen_.clear();
    std::deque<Story> open = {std::move(first)};
    for (int length = 1; length <= depth; ++length) {
      std::deque<Story> next;
      for (; !open.empty(); open.pop_front()) {
        for (const Step step : open.front().world.PossibleSteps())
          Explore(open.front(), step, length < depth ? &next : nullptr);
      }
      open = std::move(next);
    }
    std::cout << "steps: " << depth << ", states: " << seen_.size() << std::endl;
  }

  void Walk(Story story, base::Random random) {
    story.world.Begin(/*rare_steps=*/kStepsOfWalk);
    for (int taken = 0; taken < kStepsOfWalk;) {
      std::vector<Step> steps = story.world.Judgements(/*only_fresh=*/false);
      if (steps.empty() || random.Chance(0.3)) {
        steps = story.world.PossibleSteps();
        // Most steps end a side, so few stories would have two large ones.
        const auto ends_a_side = [](Step step) {
          return step.kind >= Step::kWipe && step.kind < Step::kJoin;
        };
        if (random.Chance(0.6)) std::erase_if(steps, ends_a_side);
        ++taken;
      }
      const Step step = steps[random.Below(steps.size())];
      World after = story.world;
      if (!after.Take(step)) continue;
      if (!Keeps(CheckStep(story.world, step, after), story, step) || !Keeps(CheckState(after), story, step))
        return;
      story.world = after;
      story.steps.push_back(step);
    }
  }

  int Report() const {
    for (const auto& [promise, story] : broken_) {
      std::cout << promise << ": " << (story.has_trial ? "m3 has a trial, " : "")
                << absl::StrJoin(story.steps, ", ",
                                 [](std::string* text, Step one) { *text += one.ToString(); })
                << "\n";
    }
    return broken_.empty() ? 0 : 1;
  }

 private:
  bool Keeps(std::string_view broken, const Story& story, Step step) {
    if (broken.empty()) return true;
    const auto [shortest, is_first] = broken_.try_emplace(broken, story);
    if (is_first || story.steps.size() + 1 < shortest->second.steps.size()) {
      shortest->second = story;
      shortest->second.steps.push_back(step);
    }
    return false;
  }

  void Explore(const Story& story, Step step, std::deque<Story>* next) {
    Story after{.world = story.world, .has_trial = story.has_trial};
    if (!after.world.Take(step) || !Keeps(CheckStep(story.world, step, after.world), story, step)) return;
    // Of 10^8 states, two have the same hash in fewer than one of 1,000 runs.
    if (!seen_.insert(absl::Hash<World>()(after.world)).second ||
        !Keeps(CheckState(after.world), story, step))
      return;
    after.steps = story.steps;
    after.steps.push_back(step);
    for (const Step judgement : after.world.Judgements(/*only_fresh=*/false)) Explore(after, judgement, next);
    if (next != nullptr) next->push_back(std::move(after));
  }

  absl::flat_hash_set<size_t> seen_;
  std::map<std::string_view, Story> broken_;
};

}  // namespace
}  // namespace kvd::stories

int main(int count, char** words) {
  int depth = 3;
  int walks = 1000;
  for (absl::string_view word : std::vector<absl::string_view>(words + 1, words + count)) {
    const auto read = [&word](absl::string_view flag, int& value) {
      return absl::ConsumePrefix(&word, flag) && absl::SimpleAtoi(word, &value) && value >= 0;
    };
    if (!read("--depth=", depth) && !read("--walks=", walks)) {
      std::cerr << "usage: kvd-stories [--depth=STEPS] [--walks=NUMBER]\n";
      return 2;
    }
  }
  kvd::stories::Search search;
  const std::vector<kvd::stories::Story> beginnings = kvd::stories::Beginnings();
  for (const kvd::stories::Story& first : beginnings)
    search.TryAll(first, depth + (&first == beginnings.data() ? 1 : 0));
  for (int walk = 0; walk < walks; ++walk)
    search.Walk(beginnings[walk % beginnings.size()], kvd::base::Random(static_cast<uint64_t>(walk)));
  return search.Report();
}
