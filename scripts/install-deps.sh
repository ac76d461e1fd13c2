#!/usr/bin/env bash
# Installs the Debian packages that kvd needs and that are missing; says what it installs. With "test", also the
# real etcd, its clients and the tools that the tests start. Needs root or sudo only if something is missing.
# It starts, restarts and enables no service.
# "names dist" prints the packages for `make dist`, and installs nothing.
set -euo pipefail

library_packages=(
  g++ cmake ninja-build pkg-config
  libprotobuf-dev protobuf-compiler libgrpc++-dev protobuf-compiler-grpc
  libnghttp2-dev libssl-dev zlib1g-dev
  libboost-dev librocksdb-dev libabsl-dev libc-ares-dev libyaml-dev nlohmann-json3-dev
  libspdlog-dev libfmt-dev libcrypt-dev libpugixml-dev
)
# Clang 14 is the default compiler (cmake/KvdMissing.cmake). Later releases of Debian do not have it, and build with GCC.
if grep -qsx VERSION_CODENAME=bookworm /etc/os-release; then
  library_packages+=(clang-14)
  # This clang-tidy does not search the headers of libraries, where older ones spend two thirds of their time.
  clang_linters=(clang-format-14 clang-tidy-22)
  sanitizer_packages=(libclang-rt-14-dev llvm-14 libpython3-dev)
  optimizer_packages=(lld-14 llvm-14 xz-utils)  # for cmake/KvdProfile.cmake
else
  clang_linters=(clang-tidy)
  sanitizer_packages=(libpython3-dev)
  optimizer_packages=()
fi
program_packages=("${library_packages[@]}" mold make git libjemalloc-dev)
build_packages=("${program_packages[@]}" libgtest-dev libgmock-dev libbenchmark-dev libsqlite3-dev)
core_test_packages=(openssl etcd-server etcd-client etcd-discovery dnsmasq-base python3 python3-etcd3 curl)  # `make test`
test_packages=("${core_test_packages[@]}" nghttp2-client jq procps nodejs npm strace libseccomp2 libc-l10n iproute2 util-linux e2fsprogs xfsprogs prometheus haproxy monit
  chromium chromium-driver python3-selenium python3-cryptography python3-grpcio python3-pip python3-websocket python3-yaml groff-base ca-certificates
  nbdkit libnbd-bin fuse3 libnss3-tools nginx busybox)
dist_packages=(binutils ca-certificates debian-archive-keyring jq python3 python3-venv dpkg-dev debhelper mmdebstrap
  "${optimizer_packages[@]}")
long_test_packages=(buildah lintian postgresql systemd-container default-jdk-headless maven nftables btrfs-progs caddy firefox-esr)
lint_packages=("${clang_linters[@]}" jq shellcheck python3 python3-venv nodejs npm)
profile_packages=(linux-perf)
fuzz_packages=(clang-14 libclang-rt-14-dev llvm-14)

if [[ ${1:-} == names ]]; then
  only_names=1
  shift
fi
case "${1:-build}" in
  library) wanted=("${library_packages[@]}") ;;
  quick) wanted=("${program_packages[@]}") ;;
  image) wanted=("${program_packages[@]}" ca-certificates) ;;
  build) wanted=("${build_packages[@]}") ;;
  test-core) wanted=("${build_packages[@]}" "${core_test_packages[@]}") ;;
  test) wanted=("${build_packages[@]}" "${test_packages[@]}") ;;
  # All at once: a later installation could update the headers of libc while another step compiles.
  test-all) wanted=("${build_packages[@]}" "${test_packages[@]}" "${dist_packages[@]}" "${long_test_packages[@]}"
     "${sanitizer_packages[@]}") ;;
  dist) wanted=("${build_packages[@]}" "${dist_packages[@]}") ;;
  dist-training) wanted=("${build_packages[@]}" "${core_test_packages[@]}" "${dist_packages[@]}" libclang-rt-14-dev) ;;
  lint) wanted=("${build_packages[@]}" "${lint_packages[@]}") ;;
  editor) wanted=("${build_packages[@]}" "${lint_packages[@]}" clangd) ;;
  go) wanted=(golang-go ca-certificates) ;;  # scripts/find-go.sh asks for it if the machine has no Go
  profile) wanted=("${build_packages[@]}" "${test_packages[@]}" "${profile_packages[@]}") ;;
  asan-ubsan | tsan) wanted=("${build_packages[@]}" "${sanitizer_packages[@]}") ;;
  fuzz) wanted=("${build_packages[@]}" "${fuzz_packages[@]}") ;;
  all) wanted=("${build_packages[@]}" "${test_packages[@]}" "${dist_packages[@]}" "${long_test_packages[@]}"
     "${lint_packages[@]}" "${profile_packages[@]}" "${fuzz_packages[@]}") ;;
  *) echo "usage: $0 [library|quick|image|build|test-core|test|test-all|dist|dist-training|lint|editor|go|profile|asan-ubsan|tsan|fuzz|all]" >&2; exit 2 ;;
esac

if [[ -n ${only_names:-} ]]; then
  printf '%s\n' "${wanted[@]}"
  exit 0
fi

refuse() {
  echo "install-deps: $1" >&2
  echo "Nothing was installed. The container image builds on any system: docker build -t kvd ." >&2
  exit 1
}

[[ $(uname -s) == Linux ]] || refuse "kvd builds and runs only on Linux."
# Derived systems, such as Linux Mint, name their base in UBUNTU_CODENAME or DEBIAN_CODENAME.
too_old='CODENAME="?(stretch|buster|bullseye|xenial|bionic|focal|jammy)'
if grep -Eqs "$too_old" /etc/os-release && [[ -z ${CMAKE_PREFIX_PATH:-} ]]; then
  refuse "CMake and gRPC of this system are too old. kvd needs Debian 12, Ubuntu 24.04 or newer, or conda-forge's packages (docs/embedding.md)."
fi
if ! command -v dpkg-query > /dev/null; then
  echo "install-deps: this is not a Debian system. Install conda-forge's packages (docs/embedding.md), or the equivalents of: ${wanted[*]}" >&2
  # CMake names the missing libraries, but an old one cannot read the presets.
  [[ $(cmake --version 2> /dev/null) =~ version\ ([0-9]+)\.([0-9]+) ]] && ((BASH_REMATCH[1] * 100 + BASH_REMATCH[2] >= 325)) && exit 0
  refuse "CMake 3.25 or newer is missing."
fi

missing=()
for package in "${wanted[@]}"; do
  # A command that is there from elsewhere (a Node.js of the machine's own) counts as its package.
  case "$package" in nodejs) command -v node > /dev/null && continue ;; npm) command -v npm > /dev/null && continue ;; esac
  state=$(dpkg-query -W -f '${db:Status-Abbrev}' "$package" 2> /dev/null || true)
  [[ "$state" == ii* ]] || missing+=("$package")
done
[[ ${#missing[@]} -gt 0 ]] || exit 0

as_root=()
if [[ $(id -u) -ne 0 ]]; then
  if ! command -v sudo > /dev/null; then
    echo "install-deps: run as root: apt-get install ${missing[*]}" >&2
    exit 1
  fi
  as_root=(sudo)
fi
echo "install-deps: installing ${missing[*]}"
"${as_root[@]}" apt-get update -q

# Debian's packages enable and start their servers, and the tests need only the programs. The packages' scripts find the
# commands in no-services first. Unlike a policy-rc.d, that leaves nothing on the machine if this script is killed.
path=$(realpath "$(dirname "$0")/no-services"):/usr/sbin:/usr/bin:/sbin:/bin
enabled_units() { SYSTEMD_OFFLINE=1 systemctl list-unit-files --state=enabled --no-legend 2> /dev/null | cut -d ' ' -f 1 | sort; }
before=$(enabled_units) || before=
"${as_root[@]}" env DEBIAN_FRONTEND=noninteractive SYSTEMD_OFFLINE=1 NEEDRESTART_SUSPEND=1 \
  apt-get install -y -q --no-install-recommends --no-remove -o "DPkg::Path=$path" "${missing[@]}"
# A package that was removed but not purged has left its links, and some packages call systemctl themselves.
[[ -z $before ]] || comm -13 <(echo "$before") <(enabled_units) | xargs -r "${as_root[@]}" systemctl disable
