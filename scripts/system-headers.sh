#!/usr/bin/env bash
# Gives STAMP a new time if a file below the FOLDERs has changed or gone since the last call. Further files change nothing.
#
#   scripts/system-headers.sh STAMP FOLDER...
#
# A package manager gives a file the modification time of its package, which can be older than the last build. So this
# compares the time of the inode's last change, which no program can set.
set -euo pipefail
export LC_ALL=C
stamp=$1
shift

# An installed copy of kvd's own headers is no input of the build. Nor is a folder that this user cannot read.
{ find -L "$@" -name kvd -prune -o -type f -printf '%p %C@\n' 2> /dev/null || true; } | sort -u > "$stamp.new"
if [[ ! -e $stamp || ! -e $stamp.list ]]; then
  touch "$stamp"
elif changed=$(comm -23 "$stamp.list" "$stamp.new" | sed -n '1s/ [^ ]*$//p') && [[ -n $changed ]]; then
  echo "The system's headers have changed, for example $changed. kvd is compiled again."
  touch "$stamp"
fi
mv "$stamp.new" "$stamp.list"
