#!/usr/bin/env bash
# Builds the Debian packages kvd and kvd-etcd-compat from what scripts/dist.sh has made, into build/dist.
#
#   package-deb.sh [VERSION]     VERSION: of the packages; default: that of the project
#
# ARCH=arm64: for that architecture.
#
# kvd has the programs and the service. kvd-etcd-compat adds the names etcd, etcdctl and etcdutl, for scripts that call them.
set -euo pipefail
cd "$(dirname "$0")/.."

out=$PWD/build/dist
release=$(sed -n 's/^project(kvd VERSION \([0-9.]*\).*/\1/p' CMakeLists.txt)
version=${1:-$release}
host=$(dpkg --print-architecture)
architecture=${ARCH:-$host}
from=$out/kvd-$release-linux-$architecture
tools=$out/kvd-$release-linux-$host  # programs that run here
[[ -x $from/kvd ]] || { echo "package-deb.sh: run scripts/dist.sh first" >&2; exit 1; }
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

root=$work/debian/kvd
install -D -m 755 -t "$root/usr/bin" "$from/kvd" "$from/kvctl" "$from/kvutl"
install -D -m 644 deploy/systemd/kvd.env "$root/etc/kvd/kvd.env"
install -D -m 755 -t "$root/usr/share/kvd" deploy/certificates/make-certificates.sh deploy/systemd/member-env.sh
install -D -m 644 -t "$root/usr/share/doc/kvd" README.md CHANGELOG.md SECURITY.md "$from/sbom.json"
cp -r docs deploy "$root/usr/share/doc/kvd"  # the pages link to decisions, images and deploy/
chmod -R u=rwX,go=rX "$root/usr/share/doc/kvd"
install -D -m 644 -t "$root/usr/share/doc/kvd/licenses" "$from"/licenses/*
for tool in kvctl kvutl; do
  mkdir -p "$root/usr/share/bash-completion/completions" "$root/usr/share/zsh/vendor-completions" \
    "$root/usr/share/fish/vendor_completions.d"
  "$tools/$tool" completion bash > "$root/usr/share/bash-completion/completions/$tool"
  "$tools/$tool" completion zsh > "$root/usr/share/zsh/vendor-completions/_$tool"
  "$tools/$tool" completion fish > "$root/usr/share/fish/vendor_completions.d/$tool.fish"
done
install -D -m 644 -t "$root/usr/share/man/man1" "$from"/man/*.1
scripts/run-debhelper.sh "$work" "$version" "$architecture" kvd kvd-etcd-compat
