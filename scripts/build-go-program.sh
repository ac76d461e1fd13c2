#!/usr/bin/env bash
# Builds a program of another project from its Go module: build/NAME/VERSION/NAME. Exit code 1 if the build fails.
#
#   scripts/build-go-program.sh kine 0.17.6        serves a part of etcd's API from SQLite; for the benchmarks
#   scripts/build-go-program.sh versitygw 1.8.0    serves the API of S3 from a directory; for the tests of backups
set -euo pipefail
cd "$(dirname "$0")/.."

name=$1 version=$2
case $name in
  kine) module=github.com/k3s-io/kine package=$module cgo=1 tags=libsqlite3 ;;
  versitygw) module=github.com/versity/versitygw package=$module/cmd/versitygw cgo=0 tags= ;;
  *) echo "build-go-program.sh: unknown program $name" >&2; exit 2 ;;
esac
target=build/$name/$version
[[ ! -x $target/$name ]] || exit 0
go=$(scripts/find-go.sh)
mkdir -p "$target"
cd "$target"
printf 'module kvd/%s\n\ngo 1.26\n\nrequire %s v%s\n' "$name" "$module" "$version" > go.mod
echo "building $name $version"
if ! GOTOOLCHAIN=auto GOFLAGS=-mod=mod CGO_ENABLED=$cgo nice "$go" build -trimpath -tags "$tags" -o "$name.new" "$package" 2> log
then
  tail -n 20 log >&2
  echo "$name $version cannot be built" >&2
  exit 1
fi
mv "$name.new" "$name"
