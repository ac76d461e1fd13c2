#!/usr/bin/env bash
# Prints /etc/kvd/kvd.env for one member of a new cluster of any size, with TLS on both ports.
#
#   member-env.sh m1 10.0.0.1 static m1=10.0.0.1 m2=10.0.0.2 m3=10.0.0.3
#   member-env.sh m1 10.0.0.1 discovery URL       the URL comes from http://SERVICE/new?size=3
#   member-env.sh m1 10.0.0.1 dns example.com     m1.example.com is in _etcd-server-ssl._tcp.example.com
#
# The first two arguments are the member's name and its IP address. The member needs ca.pem, NAME.pem and NAME.key of
# make-certificates.sh in /etc/kvd, readable by the user kvd. A member's certificate from elsewhere needs the name localhost.
set -euo pipefail

usage() {
  sed -n 's/^# \{0,1\}//; 2,9p' "$0" >&2
  exit 2
}
url_host() { if [[ $1 == *:* ]]; then echo "[$1]"; else echo "$1"; fi; }

[[ $# -ge 4 ]] || usage
name=$1 address=$(url_host "$2") way=$3
host=$address
case $way in
  static)
    [[ " ${*:4} " == *" $1=$2 "* ]] || { echo "$0: the list of members must contain $1=$2" >&2; exit 2; }
    members=
    for member in "${@:4}"; do
      [[ $member == ?*=?* ]] || usage
      members+="${members:+,}${member%%=*}=https://$(url_host "${member#*=}"):2380"
    done
    others=ETCD_INITIAL_CLUSTER=$members
    ;;
  discovery) others=ETCD_DISCOVERY=$4 ;;
  dns) others=ETCD_DISCOVERY_SRV=$4 host=$name.$4 ;;
  *) usage ;;
esac

cat << SETTINGS
ETCD_NAME=$name
ETCD_DATA_DIR=/var/lib/kvd
ETCD_LISTEN_CLIENT_URLS=https://$address:2379
ETCD_ADVERTISE_CLIENT_URLS=https://$host:2379
ETCD_LISTEN_PEER_URLS=https://$address:2380
ETCD_INITIAL_ADVERTISE_PEER_URLS=https://$host:2380
$others
SETTINGS
for prefix in ETCD ETCD_PEER; do
  cat << SETTINGS
${prefix}_CERT_FILE=/etc/kvd/$name.pem
${prefix}_KEY_FILE=/etc/kvd/$name.key
${prefix}_TRUSTED_CA_FILE=/etc/kvd/ca.pem
${prefix}_CLIENT_CERT_AUTH=true
SETTINGS
done
# The certificates of applications have the same CA, but not this name. The peer port knows no users.
echo ETCD_PEER_CERT_ALLOWED_HOSTNAME=localhost
