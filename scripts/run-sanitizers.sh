#!/usr/bin/env bash
# The steps `asan-ubsan` and `tsan` of `make test-all`. Builds each preset, checks that it finds planted faults, and runs its tests.
#
#   scripts/run-sanitizers.sh [asan-ubsan] [tsan]
set -euo pipefail
cd "$(dirname "$0")/.."
[[ $# -gt 0 ]] || set -- asan-ubsan tsan
# Instrumented programs need more CPU time, so fewer tests run side by side.
export SLOTS=${SLOTS:-$((2 * $(nproc)))}

# They take other ways through code that the tests `ui`, `latest_recovery`, `failover` and those of the commands run too.
repetitions='^conformance_(ui_|first_programs|recovery_pairs|random_meetings|meetings|stale_machines|coming_back|.*_guides?(_|$))'

status=0
for preset in "$@"; do
  case $preset in
    asan-ubsan)
      targets=(all) tests=(-LE 'long|lint|build|planted|unsanitized' -E "$repetitions")
      planted=(heap-use-after-free 'signed integer overflow') ;;
    tsan) targets=(thread_tests member_thread_tests) tests=(-L 'threads|members') planted=('data race') ;;
    *) echo "usage: $0 [asan-ubsan] [tsan]" >&2; exit 2 ;;
  esac
  scripts/install-deps.sh "$preset"
  cmake --preset "$preset" > /dev/null
  cmake --build "build/$preset" -j "${JOBS:-$(nproc)}" --target planted_faults "${targets[@]}"
  found=$(scripts/run-tests.sh "build/$preset" -L planted) && found=
  for fault in "${planted[@]}"; do
    [[ $found == *"$fault"* ]] || { echo "$preset: a planted fault does not fail the tests: $fault" >&2; exit 1; }
  done
  scripts/run-tests.sh "build/$preset" "${tests[@]}" || status=1
done
exit "$status"
