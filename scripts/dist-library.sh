#!/usr/bin/env bash
# Builds libkvd for release, after scripts/dist.sh, into build/dist:
#
#   kvd-VERSION-py3-none-manylinux_*.whl    the Python package, with every library that it needs and the three programs
#   libkvd_*.deb, libkvd-dev_*.deb          Debian packages, which use the libraries of this Debian release
#
#   dist-library.sh [PROGRAMS]    PROGRAMS: the folder with kvd, kvctl and kvutl; default: that of scripts/dist.sh
set -euo pipefail
programs=${1:+$(realpath "$1")}
cd "$(dirname "$0")/.."

out=$PWD/build/dist
built=$PWD/build/library
version=$(sed -n 's/^project(kvd VERSION \([0-9.]*\).*/\1/p' CMakeLists.txt)
architecture=$(dpkg --print-architecture)
libdir=lib/$(dpkg-architecture -qDEB_HOST_MULTIARCH 2> /dev/null)
programs=${programs:-$out/kvd-$version-linux-$architecture}
[[ -x $programs/kvd ]] || { echo "dist-library.sh: run scripts/dist.sh first" >&2; exit 1; }
SOURCE_DATE_EPOCH=${SOURCE_DATE_EPOCH:-$(git log -1 --format=%ct 2> /dev/null || date +%s)}
export SOURCE_DATE_EPOCH
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
mkdir -p "$out"

install_tools() {
  local tools=$PWD/build/dist-tools
  if ! cmp -s scripts/dist-requirements.txt "$tools/installed.txt"; then
    /usr/bin/python3 -m venv --clear "$tools"
    "$tools/bin/python" -m pip install --quiet --no-compile --requirement scripts/dist-requirements.txt
    cp scripts/dist-requirements.txt "$tools/installed.txt"
  fi
  PATH=$tools/bin:$PATH
}

# copy_licenses LIBRARY FOLDER: those of the packages whose shared libraries it loads, and of the headers compiled into it.
copy_licenses() {
  local package
  mkdir -p "$2"
  {
    ldd "$1" | awk '$3 ~ /^\// {print "*/" $1}' | xargs dpkg -S | cut -d: -f1
    dpkg -S /usr/include/boost/asio.hpp /usr/include/nlohmann/json.hpp | cut -d: -f1
  } | sort -u | while read -r package; do
    [[ ! -f /usr/share/doc/$package/copyright ]] || cp "/usr/share/doc/$package/copyright" "$2/$package"
  done
}

build_wheel() {
  local root=$work/unpacked/kvd-$version
  CMAKE_BUILD_PARALLEL_LEVEL=${JOBS:-$(nproc)} python -m pip wheel --quiet --no-deps --no-build-isolation \
    --wheel-dir "$work/plain" --config-settings "build-dir=$built" \
    --config-settings "cmake.define.CMAKE_INSTALL_LIBDIR=$libdir" .
  wheel unpack --dest "$work/unpacked" "$work"/plain/*.whl > /dev/null
  strip --strip-unneeded "$root/kvd/libkvd.so"
  python tests/lint/hardening.py "$root/kvd/libkvd.so"
  install -D -m 755 -t "$root/kvd-$version.data/scripts" "$programs"/{kvd,kvctl,kvutl}
  copy_licenses "$root/kvd/libkvd.so" "$root/kvd-$version.dist-info/licenses/bundled"
  [[ ! -d $programs/licenses ]] || cp "$programs"/licenses/* "$root/kvd-$version.dist-info/licenses/bundled"
  wheel pack --dest-dir "$work" "$root" > /dev/null
  rm -f "$out"/kvd-*.whl
  auditwheel repair --wheel-dir "$out" "$work"/*.whl 2> "$work/auditwheel.log" || { cat "$work/auditwheel.log" >&2; exit 1; }
}

build_debs() {
  local roots=$work/debian
  cmake --install "$built" --component embed --strip --prefix "$roots/libkvd-dev/usr" > /dev/null
  mkdir -p "$roots/libkvd/usr/$libdir"
  mv "$roots/libkvd-dev/usr/$libdir"/libkvd.so.* "$roots/libkvd/usr/$libdir"
  scripts/run-debhelper.sh "$work" "$version" "$architecture" libkvd libkvd-dev > /dev/null
}

install_tools
build_wheel
build_debs
(cd "$out" && sha256sum kvd-*.whl libkvd{,-dev}_"${version}_$architecture.deb" | tee "libkvd-$version-linux-$architecture.sha256")
