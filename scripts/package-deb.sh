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
SOURCE_DATE_EPOCH=${SOURCE_DATE_EPOCH:-$(git log -1 --format=%ct 2> /dev/null || date +%s)}
export SOURCE_DATE_EPOCH
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
maintainer="kvd maintainers <maintainers@kvd.invalid>"

build() {  # PACKAGE ARCHITECTURE
  find "$work/$1" -newermt "@$SOURCE_DATE_EPOCH" -print0 | xargs -0 -r touch --no-dereference --date="@$SOURCE_DATE_EPOCH"
  dpkg-deb --root-owner-group --build "$work/$1" "$out/$1_${version}_$2.deb"
}

root=$work/kvd
install -D -m 755 -t "$root/usr/bin" "$from/kvd" "$from/kvctl" "$from/kvutl"
install -D -m 644 deploy/systemd/kvd.service "$root/usr/lib/systemd/system/kvd.service"
install -D -m 640 deploy/systemd/kvd.env "$root/etc/kvd/kvd.env"
install -D -m 755 -t "$root/usr/share/kvd" deploy/certificates/make-certificates.sh deploy/systemd/member-env.sh
install -D -m 644 -t "$root/usr/share/doc/kvd" README.md CHANGELOG.md SECURITY.md "$from/sbom.json"
cp -r docs deploy "$root/usr/share/doc/kvd"  # the pages link to decisions, images and deploy/
chmod -R u=rwX,go=rX "$root/usr/share/doc/kvd"
cat LICENSE "$from"/licenses/* > "$root/usr/share/doc/kvd/copyright"
chmod 644 "$root/usr/share/doc/kvd/copyright"
for tool in kvctl kvutl; do
  mkdir -p "$root/usr/share/bash-completion/completions" "$root/usr/share/zsh/vendor-completions" \
    "$root/usr/share/fish/vendor_completions.d"
  "$tools/$tool" completion bash > "$root/usr/share/bash-completion/completions/$tool"
  "$tools/$tool" completion zsh > "$root/usr/share/zsh/vendor-completions/_$tool"
  "$tools/$tool" completion fish > "$root/usr/share/fish/vendor_completions.d/$tool.fish"
done
for page in "$from"/man/*.1; do
  mkdir -p "$root/usr/share/man/man1"
  gzip -9n < "$page" > "$root/usr/share/man/man1/$(basename "$page").gz"
done
mkdir -p "$root/DEBIAN"
cat > "$root/DEBIAN/control" << END
Package: kvd
Version: $version
Architecture: $architecture
Maintainer: $maintainer
Installed-Size: $(du -sk "$root" | cut -f1)
Depends: adduser
Recommends: ca-certificates
Suggests: kvd-etcd-compat
Section: database
Priority: optional
Description: replicated key-value store with etcd's API
 kvd serves the etcd v3 API to Kubernetes and to every other client of etcd. Members of kvd and of etcd can form one
 cluster, and kvd takes over the data directory of an etcd.
END
echo /etc/kvd/kvd.env > "$root/DEBIAN/conffiles"
# The service is neither enabled nor started by the installation: a member that has started once ignores the settings of a
# new cluster.
cat > "$root/DEBIAN/postinst" << 'END'
#!/bin/sh
set -e
if [ "$1" = configure ]; then
  getent passwd kvd > /dev/null || adduser --system --group --quiet --home /var/lib/kvd --no-create-home kvd
  chown root:kvd /etc/kvd /etc/kvd/kvd.env
  chmod 750 /etc/kvd
  if [ -d /run/systemd/system ]; then
    systemctl daemon-reload
    # After an upgrade. A member that does not run stays as it is.
    systemctl try-restart --no-block kvd.service
    [ -n "$2" ] || echo "kvd: copy the file of kvutl init to /etc/kvd/cluster.yaml, then run: systemctl enable --now kvd"
  fi
fi
END
cat > "$root/DEBIAN/prerm" << 'END'
#!/bin/sh
set -e
if [ "$1" = remove ] && [ -d /run/systemd/system ]; then
  systemctl disable --now --quiet kvd.service
fi
END
cat > "$root/DEBIAN/postrm" << 'END'
#!/bin/sh
set -e
if [ -d /run/systemd/system ]; then
  systemctl daemon-reload
fi
if [ "$1" = purge ]; then
  rm -rf /etc/kvd
  [ ! -d /var/lib/kvd ] || echo "kvd: the data stay in /var/lib/kvd"
fi
END
chmod 755 "$root"/DEBIAN/p*
build kvd "$architecture"

root=$work/kvd-etcd-compat
mkdir -p "$root/usr/bin" "$root/usr/share/doc/kvd-etcd-compat" "$root/DEBIAN"
ln -s kvd "$root/usr/bin/etcd"
ln -s kvctl "$root/usr/bin/etcdctl"
ln -s kvutl "$root/usr/bin/etcdutl"
cp LICENSE "$root/usr/share/doc/kvd-etcd-compat/copyright"
cat > "$root/DEBIAN/control" << END
Package: kvd-etcd-compat
Version: $version
Architecture: all
Maintainer: $maintainer
Depends: kvd (>= $version)
Conflicts: etcd, etcd-client, etcd-server
Provides: etcd, etcd-client, etcd-server
Replaces: etcd, etcd-client, etcd-server
Section: database
Priority: optional
Description: kvd under the names of etcd
 The commands etcd, etcdctl and etcdutl run kvd, kvctl and kvutl.
END
build kvd-etcd-compat all
