#!/usr/bin/env bash
# include_rule.sh COMPILER SOURCE_DIR FLAGS_DIR MODULE...
#
# For each module, with the include directories of its own CMake target: a source that includes base compiles, and one
# that includes a module that it must not know does not, because the header cannot be found.
set -euo pipefail
compiler=$1 source=$2 flags_dir=$3
shift 3
modules=("$@")

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

# Some header of a module, as it is included; nothing if the module has none.
header_of() {
  local path
  path=$(find "$source/src/$1" -name '*.h' | sort | head -n 1)
  [[ -z "$path" ]] || echo "${path#"$source"/src/}"
}

compiles() {
  local flags
  read -r -a flags < "$flags_dir/$1.flags"
  echo "#include \"$2\"" > "$work/probe.cc"
  "$compiler" -std=c++20 -fsyntax-only "${flags[@]}" "$work/probe.cc" 2> "$work/errors"
}

failed=0
tried=0
for module in "${modules[@]}"; do
  if ! compiles "$module" base/check.h; then
    echo "$module cannot include base/check.h, so this test would prove nothing:" >&2
    cat "$work/errors" >&2
    failed=1
  fi
  others=(raft wal storage net common server)
  [[ "$module" != client ]] || others=(raft wal server)
  for other in "${others[@]}"; do
    [[ "$other" != "$module" ]] || continue
    header=$(header_of "$other")
    [[ -n "$header" ]] || continue
    tried=$((tried + 1))
    if compiles "$module" "$header"; then
      echo "$module can include $header" >&2
      failed=1
    elif ! grep -qF "$header: No such file or directory" "$work/errors" &&
      ! grep -qF "'$header' file not found" "$work/errors"; then
      echo "$module fails on $header for another reason:" >&2
      cat "$work/errors" >&2
      failed=1
    fi
  done
done
echo "include rule: ${#modules[@]} modules, $tried forbidden includes tried"
[[ $tried -gt 0 ]] || failed=1
exit "$failed"
