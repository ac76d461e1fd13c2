#!/usr/bin/env bash
# Builds the programs for release: build/dist/kvd-VERSION-linux-ARCHITECTURE.tar.gz. They need no library of the machine
# that they run on. Besides: the debug symbols, an SBOM of what is linked, and checksums. The same commit and the same
# Debian packages give the same bytes. OpenSSL is the newest of Debian 13, which scripts/fetch-openssl.sh downloads.
#
#   dist.sh               builds and packs
#   dist.sh --no-build    packs the programs of build/dist/bin
#   dist.sh --arch=arm64  builds for 64-bit ARM, after the programs of this machine's architecture
set -euo pipefail
cd "$(dirname "$0")/.."

programs=(kvd kvctl kvutl)
version=$(sed -n 's/^project(kvd VERSION \([0-9.]*\).*/\1/p' CMakeLists.txt)
architecture=$(dpkg --print-architecture)
out=$PWD/build/dist
built=$out  # where the compiler works
tools=
man=
case ${1:-} in
  --arch=arm64)
    man=$out/kvd-$version-linux-$architecture/man
    [[ -d $man ]] || { echo "dist.sh: run it without --arch first, for the manual pages" >&2; exit 1; }
    if [[ -z ${KVD_CROSS:-} ]]; then
      scripts/fetch-openssl.sh build/openssl/arm64 arm64
      exec scripts/cross.sh arm64 env KVD_CROSS=1 scripts/dist.sh "$1"
    fi
    architecture=arm64 built=$PWD/build/dist-arm64 tools=aarch64-linux-gnu-
    ;;&
  --no-build) ;;
  *)
    if [[ -z ${KVD_CROSS:-} ]]; then
      scripts/install-deps.sh dist
      scripts/fetch-openssl.sh "build/openssl/$architecture"
    fi
    cmake --preset "$(basename "$built")" "-DKVD_OPENSSL=$PWD/build/openssl/$architecture" > /dev/null
    cmake --build "$built" -j "${JOBS:-$(nproc)}" --target "${programs[@]}"
    ;;
esac
name=kvd-$version-linux-$architecture
SOURCE_DATE_EPOCH=${SOURCE_DATE_EPOCH:-$(git log -1 --format=%ct 2> /dev/null || date +%s)}
export SOURCE_DATE_EPOCH

for program in "${programs[@]}"; do
  # A program that loads a library starts only where that library is.
  if readelf -d "$built/bin/$program" | grep -q NEEDED; then
    echo "dist.sh: $program needs shared libraries" >&2
    exit 1
  fi
  /usr/bin/python3 tests/lint/hardening.py "$built/bin/$program"
done
# The test conformance_arm64 does this in an emulator.
[[ -n ${KVD_CROSS:-} ]] || /usr/bin/python3 -I tests/conformance/lib/key_share.py "$built/bin/kvd"

rm -rf "${out:?}/$name" "$out/$name-debug" "$out/$name".* "$out/$name-debug".*
mkdir -p "$out/$name/licenses" "$out/$name-debug"
for program in "${programs[@]}"; do
  "${tools}objcopy" --only-keep-debug --compress-debug-sections "$built/bin/$program" "$out/$name-debug/$program.debug"
  "${tools}objcopy" --strip-all --add-gnu-debuglink="$out/$name-debug/$program.debug" "$built/bin/$program" \
    "$out/$name/$program"
done
cp -r LICENSE README.md CHANGELOG.md SECURITY.md docs deploy "$out/$name/"
if [[ -n $man ]]; then cp -r "$man" "$out/$name/man"; else scripts/man-pages.py "$built/bin" "$out/$name/man"; fi

# The packages whose archives and headers are in the programs.
linked() {
  ninja -C "$built" -t commands "${programs[@]}" | grep -e '-o bin/kv' | tr ' ' '\n' | grep '^/usr/.*[.]a$' | grep -vF "$PWD/" | sort -u |
    xargs dpkg -S | cut -d: -f1
  printf '%s\n' libsnappy-dev libbz2-dev zlib1g-dev liblz4-dev libzstd-dev libcrypt-dev libc6-dev \
    "libstdc++-$(g++ -dumpversion | cut -d. -f1)-dev" libboost1.74-dev nlohmann-json3-dev libspdlog-dev libfmt-dev
}
openssl=build/openssl/$architecture
components=("openssl"$'\t'"$(cat "$openssl/version")")
cp "$openssl/copyright" "$out/$name/licenses/libssl-dev"
while read -r package; do
  dpkg-query -W -f '${db:Status-Abbrev}' "$package" 2> /dev/null | grep -q ^ii || continue
  components+=("$(dpkg-query -W -f '${source:Package}\t${source:Version}\t${Package}\n' "$package" | head -1)")
  cp "/usr/share/doc/$package/copyright" "$out/$name/licenses/$package" 2> /dev/null || true
done < <(linked | sort -u)
printf '%s\n' "${components[@]}" | jq -R -n --arg version "$version" --arg date "$(date -u -d "@$SOURCE_DATE_EPOCH" +%FT%TZ)" '{
  bomFormat: "CycloneDX", specVersion: "1.5", version: 1,
  metadata: {timestamp: $date, component: {type: "application", name: "kvd", version: $version}},
  components: [inputs | split("\t") | {type: "library", name: .[0], version: .[1],
    purl: ("pkg:deb/debian/" + .[0] + "@" + (.[1] | @uri) + "?arch=source")}] | unique
}' > "$out/$name/sbom.json"

pack() {
  tar -C "$out" --sort=name --owner=0 --group=0 --numeric-owner --mode=go-w --mtime="@$SOURCE_DATE_EPOCH" -c "$1" |
    gzip -n > "$out/$1.tar.gz"
}
pack "$name"
pack "$name-debug"
cp "$out/$name/sbom.json" "$out/$name.sbom.json"
(cd "$out" && sha256sum "$name.tar.gz" "$name-debug.tar.gz" "$name.sbom.json" > "$name.sha256")
ls -lh "$out/$name".* "$out/$name-debug.tar.gz" | awk '{print $5, $9}'
