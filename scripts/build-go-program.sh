#!/usr/bin/env bash
# Builds a program of another project from its Go module: build/NAME/VERSION/NAME. Exit code 1 if the build fails.
#
#   scripts/build-go-program.sh versitygw 1.8.0    serves the API of S3 from a directory; for the tests of backups
set -euo pipefail
cd "$(dirname "$0")/.."

name=$1 version=$2
case $name in
  versitygw) module=github.com/versity/versitygw package=$module/cmd/versitygw ;;
  *) echo "build-go-program.sh: unknown program $name" >&2; exit 2 ;;
esac
target=build/$name/$version
[[ ! -x $target/$name ]] || exit 0
go=$(scripts/find-go.sh)
mkdir -p "$target"
cd "$target"
printf 'module kvd/%s\n\ngo 1.26\n\nrequire %s v%s\n' "$name" "$module" "$version" > go.mod
echo "building $name $version"
if ! GOTOOLCHAIN=auto GOFLAGS=-mod=mod CGO_ENABLED=0 nice "$go" build -trimpath -o "$name.new" "$package" 2> log
then
  tail -n 20 log >&2
  echo "$name $version cannot be built" >&2
  exit 1
fi
mv "$name.new" "$name"
