#!/usr/bin/env bash
# Builds kvd-sim with the planted bugs in a tree of its own, looks for each with seeds 1 to SEEDS, and prints who found
# it and after how many seeds. Fails if one is not found, or if the same build fails at that seed without the bug.
#
#   mutants.sh [SEEDS]            ONLY=pattern: those whose name matches
set -uo pipefail
cd "$(dirname "$0")/../.."
seeds=${1:-2000}
[[ -f build/mutants/build.ninja ]] || cmake --preset mutants > /dev/null || exit 1
cmake --build build/mutants -j "${JOBS:-2}" --target kvd-sim > build/mutants/build.log 2>&1 ||
  { tail -40 build/mutants/build.log; exit 1; }
sim=build/mutants/bin/kvd-sim
missed=0

printf '%-30s %-10s %-24s %s\n' 'planted bug' 'room' 'found by' 'seeds'
while read -r name room _; do
  [[ -z $name || $name == \#* || ! $name =~ ${ONLY:-.} ]] && continue
  kind=()
  [[ $room == operator ]] && kind=(--operator)
  [[ $room == replicas ]] && kind=(--read-replicas)
  [[ $room == sickness ]] && kind=(--sickness)
  if out=$(nice -n 10 "$sim" "${kind[@]}" --seed=1 --seeds="$seeds" --jobs=2 --mutant="$name" 2> /dev/null); then
    printf '%-30s %-10s %-24s %s\n' "$name" "$room" 'NOT FOUND' "$seeds"
    missed=$((missed + 1))
    continue
  fi
  line=$(grep -m1 FAILED <<< "$out")
  seed=$(sed -E 's/^seed ([0-9]+) .*/\1/' <<< "$line")
  checker=$(sed -E 's/.*FAILED \[([^]]*)\].*/\1/' <<< "$line")
  if ! out=$(nice -n 10 "$sim" "${kind[@]}" --seed="$seed" 2>&1); then
    echo "$out"
    echo "seed $seed fails without $name as well"
    exit 1
  fi
  printf '%-30s %-10s %-24s %s\n' "$name" "$room" "$checker" "$seed"
done < tests/sim/mutants.txt

echo "not found: $missed"
exit $((missed > 0))
