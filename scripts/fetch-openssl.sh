#!/usr/bin/env bash
# Unpacks the newest OpenSSL of Debian 13 into FOLDER, for -DKVD_OPENSSL. Debian 12's has no ML-KEM. apt checks Debian's
# signatures. It needs no root, and changes nothing in the system. FOLDER/version names the package's source version.
#
#   fetch-openssl.sh FOLDER [ARCHITECTURE]
set -euo pipefail
folder=$(realpath -m "$1")
architecture=${2:-$(dpkg --print-architecture)}
keyring=/usr/share/keyrings/debian-archive-keyring.gpg
[[ -f $keyring ]] || { echo "fetch-openssl.sh: install the package debian-archive-keyring" >&2; exit 1; }
[[ ! -e $folder || -f $folder/version ]] || { echo "fetch-openssl.sh: $folder exists, and is not from this script" >&2; exit 1; }

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cd "$work"
mkdir -p lists/partial
cat > sources.list << END
deb [signed-by=$keyring arch=$architecture target=Packages] http://deb.debian.org/debian trixie main
deb [signed-by=$keyring arch=$architecture target=Packages] http://deb.debian.org/debian-security trixie-security main
END
# apt downloads as a user of its own.
chmod 755 .
[[ $(id -u) -ne 0 ]] || chown _apt .
apt=(apt-get -qq "-oDir::Etc::sourcelist=$work/sources.list" -oDir::Etc::sourceparts=/dev/null "-oDir::State::lists=$work/lists"
  -oDir::State::status=/dev/null "-oDir::Cache=$work" "-oAPT::Architecture=$architecture" "-oAPT::Architectures=$architecture")
"${apt[@]}" update --error-on=any
"${apt[@]}" download libssl-dev
version=$(dpkg-deb --show --showformat="\${source:Version}" libssl-dev_*.deb)
if [[ $(cat "$folder/version" 2> /dev/null) != "$version" ]]; then
  dpkg-deb --extract libssl-dev_*.deb package
  # Copies have the time of now, so that a build notices the update.
  mkdir -p new/include/openssl new/lib
  cp package/usr/include/openssl/* package/usr/include/*/openssl/* new/include/openssl
  cp package/usr/lib/*/lib{ssl,crypto}.a new/lib
  cp package/usr/share/doc/libssl-dev/copyright new
  echo "$version" > new/version
  rm -rf "$folder"
  mkdir -p "$(dirname "$folder")"
  mv new "$folder"
fi
echo "OpenSSL $version for $architecture is in $folder"
