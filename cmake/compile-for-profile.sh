#!/usr/bin/env bash
# The compiler's launcher in KvdProfile.cmake: compile-for-profile.sh COMPILER OPTION... -o OBJECT -c SOURCE
#
# It gives clang a relative path of the source. The path is part of a local function's name in the profile, and of the symbols
# that link-time optimization makes. And it writes OBJECT.profiled, with each function to which clang has applied the profile.
set -uo pipefail
object=${*: -3:1}
messages=$("${@:1:$#-1}" "$(realpath --no-symlinks --relative-to=. "${*: -1}")" 2>&1)
status=$?
sed -n 's/^pgo-view-counts: //p' <<< "$messages" > "$object.profiled"
grep -Ev '^(pgo-view-counts: |block-frequency-info: | - .*: float = |$)' <<< "$messages" >&2
exit $status
