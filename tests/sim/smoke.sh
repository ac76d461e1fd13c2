#!/usr/bin/env bash
# Runs the seeds that failed once (regressions.md lists them), and 100 fixed seeds. `make soak` tries new ones.
set -euo pipefail
bin=$1
for seed in $(grep -oE '`seed: [0-9]+`' "$(dirname "$0")/regressions.md" | grep -oE '[0-9]+'); do
  "$bin" --seed="$seed"
done
exec "$bin" --seed=1 --seeds=100 --jobs=2
