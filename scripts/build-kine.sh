#!/usr/bin/env bash
# Builds kine, which serves a part of etcd's API from SQLite, for the benchmarks: build/kine/VERSION/kine. Exit code 77, and
# one line that says why, if it cannot be built.
#
#   scripts/build-kine.sh 0.17.6
set -euo pipefail
cd "$(dirname "$0")/.."

target=build/kine/$1
[[ ! -x $target/kine ]] || exit 0
go=$(scripts/find-go.sh) || { echo "cannot build kine: $go"; exit 77; }
mkdir -p "$target"
cd "$target"
printf 'module kvd/kine\n\ngo 1.26\n\nrequire github.com/k3s-io/kine v%s\n' "$1" > go.mod
echo "building kine $1"
if ! GOTOOLCHAIN=auto GOFLAGS=-mod=mod CGO_ENABLED=1 nice "$go" build -trimpath -tags libsqlite3 -o kine.new \
  github.com/k3s-io/kine 2> log; then
  echo "kine $1 cannot be built: $(tail -n 1 log)"
  exit 77
fi
mv kine.new kine
