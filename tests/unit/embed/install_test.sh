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
# pkg-config, and the header as C.
read -ra flags < <(PKG_CONFIG_PATH=$work/installed/lib/pkgconfig pkg-config --cflags --libs kvd)
gcc -std=c99 -Wall -Wextra -Wpedantic -Werror -pthread "$source/tests/unit/embed/c_test.c" "${flags[@]}" -o "$work/c_test"
LD_LIBRARY_PATH=$work/installed/lib "$work/c_test"
# The Python package finds an installed library by its soname.
soname=$(readelf -d "$work/c_test" | grep -o 'libkvd[.]so[.0-9]*')
grep -qF "\"$soname\"" "$source/python/kvd/_library.py" || { echo "the Python package does not load $soname"; exit 1; }
