#!/usr/bin/env bash
# Builds releases of etcd that Debian does not have, for tests beside real members: etcd, etcdctl and etcdutl in
# build/etcd/VERSION. What is there already stays. Installs Go if it is missing. Exit code 1 if a build fails.
#
#   scripts/build-etcd.sh 3.5.36 3.6.17 3.7.4
set -euo pipefail
cd "$(dirname "$0")/.."

# Tests that run at the same time may need the same release.
mkdir -p build/etcd
exec 9> build/etcd/lock
flock 9

for version in "$@"; do
  target=build/etcd/$version
  if [[ -x $target/etcd && -x $target/etcdctl && -x $target/etcdutl ]]; then continue; fi
  go=$(scripts/find-go.sh)
  module=$target/module
  mkdir -p "$module"
  # Through a module of our own: the releases' go.mod files replace modules, which "go install" refuses.
  cat > "$module/go.mod" << MOD
module kvd/etcd

go 1.26

require (
	go.etcd.io/etcd/etcdctl/v3 v$version
	go.etcd.io/etcd/etcdutl/v3 v$version
	go.etcd.io/etcd/server/v3 v$version
)
MOD
  for program in server:etcd etcdctl:etcdctl etcdutl:etcdutl; do
    echo "building ${program#*:} $version"
    # Builds under a temporary name, so that an interrupted build leaves no incomplete file with the final name.
    if ! (cd "$module" && GOTOOLCHAIN=auto GOFLAGS=-mod=mod CGO_ENABLED=0 nice "$go" build -p 2 -trimpath \
      -o "../${program#*:}.new" "go.etcd.io/etcd/${program%%:*}/v3") 2> "$module/log"; then
      tail -n 20 "$module/log" >&2
      echo "etcd $version cannot be built" >&2
      exit 1
    fi
    mv "$target/${program#*:}.new" "$target/${program#*:}"
  done
done
