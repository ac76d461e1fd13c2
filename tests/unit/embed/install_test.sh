#!/usr/bin/env bash
# install_test.sh SOURCE_DIR BUILD_DIR: installs the library, and builds the examples as a project that finds it there.
set -euo pipefail
source=$1
build=$2
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cmake --install "$build" --component embed --prefix "$work/installed" > /dev/null
cmake -S "$source/examples" -B "$work/examples" -G Ninja -DCMAKE_PREFIX_PATH="$work/installed" > /dev/null
cmake --build "$work/examples" > /dev/null
ctest --test-dir "$work/examples" --output-on-failure --no-tests=error
# Nothing of the libraries inside is visible to the program.
symbols=$(nm -DC --defined-only "$work"/installed/lib/libkvd.so)
leaked=$(grep -E 'rocksdb::|kvd::(base|raft|net|server|storage)::' <<< "$symbols" || true)
[[ -z "$leaked" ]] || { echo "visible: $(head -5 <<< "$leaked")"; exit 1; }
