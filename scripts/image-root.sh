#!/usr/bin/env bash
# image-root.sh PROGRAMS ROOT: writes the files of the container image to ROOT. PROGRAMS has static kvd, kvctl and kvutl.
set -euo pipefail
from=$1 root=$2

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
[[ -f ${mozilla[0]} ]] || { echo "image-root.sh: install the package ca-certificates" >&2; exit 1; }
mkdir -p "$root/etc/ssl/certs"
printf '%s\0' "${mozilla[@]}" | LC_ALL=C sort -z | xargs -0 awk 1 > "$root/etc/ssl/certs/ca-certificates.crt"
chmod -R a+rX "$root/etc/ssl"
install -D -m 644 /usr/share/doc/ca-certificates/copyright "$root/usr/share/doc/ca-certificates/copyright"
