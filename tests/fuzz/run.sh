#!/usr/bin/env bash
# Builds the fuzzers and runs each for TIME seconds (default 60), from its corpus in tests/fuzz/corpus/NAME if there is
# one. Ends with 1 if one of them found something; the input is left in build/fuzz/found. FUZZERS="url wal" runs only these.
set -euo pipefail
cd "$(dirname "$0")/../.."
scripts/install-deps.sh fuzz
seconds=${TIME:-60}
[[ -f build/fuzz/build.ninja ]] || cmake --preset fuzz
cmake --build build/fuzz --target fuzzers
for name in ${FUZZERS:-}; do
  [[ -x build/fuzz/bin/fuzz_$name ]] || { echo "fuzz: there is no fuzzer $name" >&2; exit 2; }
done
found=build/fuzz/found
mkdir -p "$found"

fuzz() {
  local name=$1 corpus=build/fuzz/corpus/$1 seeds=()
  mkdir -p "$corpus"
  [[ -d tests/fuzz/corpus/$name ]] && seeds=("tests/fuzz/corpus/$name")
  # What a fuzzer logs of its inputs is not of interest here.
  if ! "build/fuzz/bin/fuzz_$name" -max_total_time="$seconds" -rss_limit_mb=4096 -timeout=20 -close_fd_mask=1 \
      -print_final_stats=1 -artifact_prefix="$found/$name-" "$corpus" "${seeds[@]}" > "$found/$name.log" 2>&1; then
    echo "fuzz: $name found something:"
    grep -vE '^(\{"level"|#)' "$found/$name.log" | tail -30
    return 1
  fi
  echo "fuzz: $name: $(grep -E '^Done' "$found/$name.log")"
}
export -f fuzz
export found seconds
# A fuzzer uses one core.
for fuzzer in build/fuzz/bin/fuzz_*; do
  name=${fuzzer##*/fuzz_}
  [[ " ${FUZZERS:-$name} " != *" $name "* ]] || echo "$name"
done | xargs -n 1 -P "${JOBS:-$(nproc)}" bash -c 'fuzz "$0"' || exit 1
