#!/usr/bin/env bash
# Runs SEEDS seeds of simulated clusters, and as many with an operator and with read replicas, starting with FIRST (default: a new range), JOBS
# at a time. Prints the seeds per minute, the command that repeats each failure, and how often each site (base/sites.h)
# was reached and each step and outcome of the operator occurred. A run of at least 10000 seeds fails if a count is 0.
#
#   soak.sh BIN_DIR [SEEDS] [FIRST]
set -euo pipefail
bin=$1
seeds=${2:-1000}
first=${3:-$(( $(date +%s) % 1000000 * 1000000 ))}
echo "seeds $first to $((first + seeds - 1))"
probes=--probes
((seeds >= 10000)) && probes=--probes=required
run=(nice -n 10 "$bin/kvd-sim" --seed="$first" --seeds="$seeds" --jobs="${JOBS:-2}" --keep-going)
status=0
"${run[@]}" "$probes" || status=1
echo "the same seeds with an operator"
"${run[@]}" "$probes" --operator || status=1
echo "the same seeds with read replicas, without and with an operator"
"${run[@]}" --read-replicas || status=1
"${run[@]}" --operator --read-replicas || status=1
echo "the same seeds with sick members"
"${run[@]}" --sickness || status=1
exit "$status"
