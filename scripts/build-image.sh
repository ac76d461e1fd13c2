#!/usr/bin/env bash
# Builds a container image from what scripts/dist.sh has made: build/dist/kvd-VERSION-image-ARCHITECTURE.tar, an OCI archive.
# It is laid out like etcd's image: /usr/local/bin has etcd, etcdctl and etcdutl, and the command is etcd. Needs buildah, and
# no daemon. ARCH=arm64: for that architecture.
#
# To load it: podman load -i FILE, docker load -i FILE, or ctr -n k8s.io images import FILE.
set -euo pipefail
cd "$(dirname "$0")/.."
command -v buildah > /dev/null || { echo "build-image.sh: install the package buildah" >&2; exit 1; }

out=$PWD/build/dist
version=$(sed -n 's/^project(kvd VERSION \([0-9.]*\).*/\1/p' CMakeLists.txt)
architecture=${ARCH:-$(dpkg --print-architecture)}
from=$out/kvd-$version-linux-$architecture
[[ -x $from/kvd ]] || { echo "build-image.sh: run scripts/dist.sh first" >&2; exit 1; }
created=${SOURCE_DATE_EPOCH:-$(git log -1 --format=%ct 2> /dev/null || date +%s)}

root=$(mktemp -d)
trap 'rm -rf "$root"' EXIT
install -D -m 755 -t "$root/usr/local/bin" "$from/kvd" "$from/kvctl" "$from/kvutl"
ln -s kvd "$root/usr/local/bin/etcd"
ln -s kvctl "$root/usr/local/bin/etcdctl"
ln -s kvutl "$root/usr/local/bin/etcdutl"
mkdir -p "$root/etc" "$root/var/lib/etcd"
install -d -m 1777 "$root/tmp"
echo 'root:x:0:0:root:/:/sbin/nologin' > "$root/etc/passwd"
printf '127.0.0.1 localhost\n::1 localhost\n' > "$root/etc/hosts"
# Mozilla's CAs from Debian's package. The machine's own bundle may also have private ones.
mozilla=(/usr/share/ca-certificates/mozilla/*.crt)
[[ -f ${mozilla[0]} ]] || { echo "build-image.sh: install the package ca-certificates" >&2; exit 1; }
mkdir -p "$root/etc/ssl/certs"
printf '%s\0' "${mozilla[@]}" | LC_ALL=C sort -z | xargs -0 awk 1 > "$root/etc/ssl/certs/ca-certificates.crt"
chmod -R a+rX "$root/etc/ssl"
install -D -m 644 /usr/share/doc/ca-certificates/copyright "$root/usr/share/doc/ca-certificates/copyright"

container=$(buildah from --arch "$architecture" scratch)
trap 'buildah rm "$container" > /dev/null; rm -rf "$root"' EXIT
buildah copy --quiet "$container" "$root" / > /dev/null
buildah config --env PATH=/usr/local/bin --cmd /usr/local/bin/etcd --port 2379 --port 2380 \
  --label org.opencontainers.image.title=kvd --label "org.opencontainers.image.version=$version" "$container"
image=$out/kvd-$version-image-$architecture.tar
rm -f "$image"
buildah commit --quiet --disable-compression=false --timestamp "$created" "$container" "oci-archive:$image:kvd:$version" > /dev/null
ls -lh "$image" | awk '{print $5, $9}'
