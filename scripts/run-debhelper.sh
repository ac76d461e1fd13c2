#!/usr/bin/env bash
# Makes Debian packages in build/dist from finished files, with the descriptions and scripts of scripts/debian.
#
#   run-debhelper.sh DIRECTORY VERSION ARCHITECTURE PACKAGE...     DIRECTORY/debian/PACKAGE has the files of each package
set -euo pipefail
source=$(realpath "$(dirname "$0")/..")
cd "$1"
version=$2
export DEB_HOST_ARCH=$3
shift 3
command -v dh_builddeb > /dev/null || { echo "run-debhelper.sh: run scripts/install-deps.sh dist first" >&2; exit 1; }
SOURCE_DATE_EPOCH=${SOURCE_DATE_EPOCH:-$(git -C "$source" log -1 --format=%ct 2> /dev/null || date +%s)}
export SOURCE_DATE_EPOCH DEB_RULES_REQUIRES_ROOT=no DH_OPTIONS="${*/#/-p}"

cp "$source"/scripts/debian/* "$source/deploy/systemd/kvd.service" debian
cat > debian/changelog << END
kvd ($version) unstable; urgency=medium

  * CHANGELOG.md in the package kvd lists the changes.

 -- $(sed -n 's/^Maintainer: //p' debian/control)  $(date -uR -d "@$SOURCE_DATE_EPOCH")
END

dh_installdocs
dh_installchangelogs -XCHANGELOG.md  # the pages link to it under that name
# A member that has started once ignores the settings of a new cluster. kvd.postinst has the restart after an upgrade.
dh_installsystemd --no-enable --no-start --no-stop-on-upgrade --no-restart-after-upgrade
dh_lintian
dh_link
dh_compress -X.md -X.json -X/docs/ -X/deploy/  # the pages link to these files
dh_fixperms -X.sh
if [[ -d debian/libkvd ]]; then
  # A package that is built against this one takes each later release with the same soname.
  soname=$(find debian/libkvd -type l -name 'libkvd.so.*' -printf %f)
  abi=libkvd-abi-${soname#libkvd.so.}
  echo "kvd:Abi=$abi" >> debian/libkvd.substvars
  dh_makeshlibs -V "libkvd (>= $version), $abi"
  dh_shlibdeps -- --warnings=1
fi
dh_installdeb
dh_gencontrol
dh_md5sums
dh_builddeb --destdir="$source/build/dist"
