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
scripts/image-root.sh "$from" "$root"

container=$(buildah from --arch "$architecture" scratch)
trap 'buildah rm "$container" > /dev/null; rm -rf "$root"' EXIT
buildah copy --quiet "$container" "$root" / > /dev/null
buildah config --env PATH=/usr/local/bin --cmd /usr/local/bin/etcd --port 2379 --port 2380 \
  --label org.opencontainers.image.title=kvd --label "org.opencontainers.image.version=$version" "$container"
image=$out/kvd-$version-image-$architecture.tar
rm -f "$image"
buildah commit --quiet --disable-compression=false --timestamp "$created" "$container" "oci-archive:$image:kvd:$version" > /dev/null
ls -lh "$image" | awk '{print $5, $9}'
