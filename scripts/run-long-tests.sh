#!/usr/bin/env bash
# Runs parts of the tests, continues after a failure, and ends with the result and the time of each part. Without a
# name it runs all but `release`. The part `short` has the tests of `make test`.
#
#   scripts/run-long-tests.sh BUILD_DIR [PART...]
set -euo pipefail
build=$1
shift

known="short $(ctest --test-dir "$build" --print-labels | sed -n 's/^ *part-//p' | xargs) sanitizers"
read -ra parts <<< "${*:-${known/ release/}}"
for part in "${parts[@]}"; do
  [[ " $known " == *" $part "* ]] || { echo "there is no part \"$part\"; the parts are: $known" >&2; exit 2; }
done

results=()
failed=()
for at in "${!parts[@]}"; do
  part=${parts[at]}
  echo "=== $part; to continue from here: make test-all PARTS=\"${parts[*]:at}\""
  summaries=("$build/results/summary.txt")
  case $part in
    short) command=(run-tests.sh "$build" -LE long) ;;
    sanitizers) command=(run-sanitizers.sh) summaries=("$build"/../{asan-ubsan,tsan}/results/summary.txt) ;;
    *) command=(run-tests.sh "$build" -L "^part-$part\$") ;;
  esac
  start=$SECONDS result=passed
  "$(dirname "$0")/${command[0]}" "${command[@]:1}" || { result=FAILED; failed+=("$part"); }
  skipped=$(cat "${summaries[@]}" | grep -c '(Skipped)' || true)
  results+=("$(printf '%-13s %s in %d s, %d skipped' "$part" $result $((SECONDS - start)) "$skipped")")
done
printf '=== %s\n' "${results[@]}"
[[ ${#failed[@]} -eq 0 ]] || { echo "to repeat the failed parts: make test-all PARTS=\"${failed[*]}\""; exit 1; }
