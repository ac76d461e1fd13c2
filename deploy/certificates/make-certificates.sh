#!/usr/bin/env bash
# Makes a CA and certificates for the members and clients of a cluster, with openssl.
#
#   make-certificates.sh DIRECTORY member m1 10.0.0.1 m1.example.com   m1.pem, m1.key for clients and peers
#   make-certificates.sh DIRECTORY client kube-apiserver               kube-apiserver.pem, kube-apiserver.key
#
# The first call makes the CA, ca.pem and ca.key. Members and clients need ca.pem, never ca.key. A certificate's
# name is the user's name if the members run with --client-cert-auth and authentication is on. A certificate is valid for
# DAYS days (default: 365). Call the script again to renew it: members read changed files without a restart.
set -euo pipefail
umask 077

usage() {
  sed -n 's/^# \{0,1\}//; 2,9p' "$0" >&2
  exit 2
}

[[ $# -ge 3 ]] || usage
directory=$1 kind=$2 name=$3
shift 3
[[ $name =~ ^[A-Za-z0-9][A-Za-z0-9._-]*$ && $name != ca ]] || { echo "$0: \"$name\" cannot be the name of a file" >&2; exit 2; }

extensions=$'keyUsage=critical,digitalSignature\n'
case $kind in
  member)
    # The address of the machine itself, for a client on it.
    names=IP:127.0.0.1,DNS:localhost
    [[ $# -gt 0 ]] || { echo "$0: give the addresses and host names of member $name" >&2; exit 2; }
    for host in "$@"; do
      if [[ $host =~ ^[0-9.]+$ || $host == *:* ]]; then names+=",IP:$host"; else names+=",DNS:$host"; fi
    done
    extensions+=$'extendedKeyUsage=serverAuth,clientAuth\n'"subjectAltName=$names"
    ;;
  client) extensions+='extendedKeyUsage=clientAuth' ;;
  *) usage ;;
esac

mkdir -p "$directory"
cd "$directory"
if [[ ! -e ca.key ]]; then
  [[ ! -e ca.pem ]] || { echo "$0: $directory has ca.pem, but not its ca.key; put the key back, or use another directory" >&2; exit 1; }
  openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 3650 -subj '/CN=kvd CA' \
    -addext 'basicConstraints=critical,CA:TRUE' -addext 'keyUsage=critical,keyCertSign,cRLSign' \
    -keyout ca.key -out ca.pem 2> /dev/null
  chmod 644 ca.pem
  echo "made the CA: $directory/ca.pem. Keep ca.key in a safe place, away from the members."
fi
openssl req -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj "/CN=$name" -keyout "$name.key.new" -out "$name.csr" \
  2> /dev/null
openssl x509 -req -in "$name.csr" -CA ca.pem -CAkey ca.key -days "${DAYS:-365}" -extfile <(printf '%s\n' "$extensions") \
  -out "$name.pem.new" 2> /dev/null
rm "$name.csr"
chmod 644 "$name.pem.new"
# Whoever reads the old files must be able to read the renewed ones.
for file in "$name.key" "$name.pem"; do
  [[ -e $file ]] || continue
  # The second form of stat is that of macOS. Only GNU's cp can copy an access control list without the content.
  read -r owner mode < <(stat -Lc '%u:%g %a' "$file" 2> /dev/null || stat -Lf '%u:%g %Lp' "$file")
  chown "$owner" "$file.new"
  cp --attributes-only --preserve=mode "$file" "$file.new" 2> /dev/null || chmod "$mode" "$file.new"
done
mv "$name.key.new" "$name.key"
mv "$name.pem.new" "$name.pem"
echo "made $directory/$name.pem and $name.key"
