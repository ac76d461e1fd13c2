// kvd-stories [--machines=4|5] [--depth=STEPS] [--rules=0.6]
//
// Tries all stories of world.h with up to so many steps, and prints the shortest one that breaks each promise. Exit code 1
// if there is one.
#include <algorithm>
#include <deque>
#include <iostream>
#include <map>
#include <string>
#include <utility>
#include <vector>

#include "absl/container/flat_hash_set.h"
#include "absl/hash/hash.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_join.h"
#include "absl/strings/strip.h"
#include "promises.h"

namespace kvd::stories {
namespace {

constexpr int kMostSteps = 12;

struct Story {
  World world;
  std::array<Step, kMostSteps> steps;
};

int Search(const World& first, int depth) {
  // Of 10^8 states, two have the same hash in fewer than one of 1,000 runs.
  absl::flat_hash_set<size_t> seen = {absl::Hash<World>()(first)};
  std::deque<Story> open = {{first, {}}};
  std::map<std::string_view, std::string> broken;  // the first story for each promise
  for (int length = 1; length <= depth; ++length) {
    for (size_t left = open.size(); left > 0; --left, open.pop_front()) {
      Story story = open.front();
      for (const Step step : story.world.PossibleSteps()) {
        const std::optional<Outcome> outcome = Play(story.world, step);
        if (!outcome) continue;
        story.steps[length - 1] = step;
        if (outcome->broken.empty()) {
          if (seen.insert(absl::Hash<World>()(outcome->world)).second && length < depth)
            open.push_back({outcome->world, story.steps});
        } else if (!broken.contains(outcome->broken)) {
          broken[outcome->broken] =
              absl::StrJoin(story.steps.begin(), story.steps.begin() + length, ", ",
                            [](std::string* text, Step one) { *text += one.ToString(); });
        }
      }
    }
    std::cout << "steps: " << length << ", states: " << seen.size() << std::endl;
  }
  for (const auto& [promise, story] : broken) std::cout << promise << ": " << story << "\n";
  return broken.empty() ? 0 : 1;
}

}  // namespace
}  // namespace kvd::stories

int main(int count, char** words) {
  using kvd::stories::kMostMachines, kvd::stories::kMostSteps;
  int machines = 4;
  int depth = 6;
  bool has_old_rules = false;
  for (absl::string_view word : std::vector<absl::string_view>(words + 1, words + count)) {
    const auto read = [&word](absl::string_view flag, int most, int& value) {
      return absl::ConsumePrefix(&word, flag) && absl::SimpleAtoi(word, &value) && value >= 3 &&
             value <= most;
    };
    if (word == "--rules=0.6") {
      has_old_rules = true;
    } else if (!read("--machines=", kMostMachines, machines) && !read("--depth=", kMostSteps, depth)) {
      std::cerr << "usage: kvd-stories [--machines=3..5] [--depth=3..12] [--rules=0.6]\n";
      return 2;
    }
  }
  return kvd::stories::Search(kvd::stories::World(machines, has_old_rules), depth);
}
