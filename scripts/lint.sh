#!/usr/bin/env bash
# Checks the format, the include rule, the ban list, and runs clang-tidy.
#
#   scripts/lint.sh [--changed[=REF]] [--no-tidy]   default: every file
#   scripts/lint.sh --fix                           formats the files in place, and nothing else
#
# --changed limits format and clang-tidy to files that differ from REF (default: HEAD).
set -euo pipefail
cd "$(dirname "$0")/.."

ref=
fix=0
tidy=1
for argument in "$@"; do
  case "$argument" in
    --fix) fix=1 ;;
    --no-tidy) tidy=0 ;;
    --changed) ref=HEAD ;;
    --changed=*) ref=${argument#--changed=} ;;
    *) echo "usage: $0 [--fix] [--changed[=REF]] [--no-tidy]" >&2; exit 2 ;;
  esac
done

source scripts/lint-lib.sh
clang_tidy=(clang-tidy-22)
# As with another compiler, the further checks of another version only warn.
command -v clang-tidy-22 > /dev/null || clang_tidy=(clang-tidy '--warnings-as-errors=-*,clang-diagnostic-*')

if [[ -n "$ref" ]]; then
  list=(git diff --name-only --diff-filter=d "$ref" --)
else
  list=(git ls-files --)
fi
listed=$("${list[@]}" 'src/*.h' 'src/*.cc' 'tools/*.h' 'tools/*.cc' 'tests/*.h' 'tests/*.cc' 'bench/*.h' 'bench/*.cc')
mapfile -t files < <(printf '%s' "$listed")

if [[ $fix -eq 1 ]]; then
  [[ ${#files[@]} -eq 0 ]] || "$clang_format" -i "${files[@]}"
  exit 0
fi

failed=0
if [[ ${#files[@]} -gt 0 ]]; then
  "$clang_format" --dry-run -Werror "${files[@]}" || failed=1
fi
scripts/check-includes.sh || failed=1
scripts/check-bans.sh || failed=1

# clang-tidy, with clang's analysis of the lock annotations. The whole tree is read as it is compiled: several files of a
# folder at once, because most of the time goes into the headers that they share. Changed files are read one by one.
if [[ $tidy -eq 1 ]]; then
  if [[ -n "$ref" ]]; then build=build/lint unity=OFF; else build=build/lint-all unity=ON; fi
  cmake --preset release -B "$build" -DKVD_UNITY=$unity -DCMAKE_DISABLE_PRECOMPILE_HEADERS=ON > /dev/null
  cmake --build "$build" --target kvd_proto kvd_proto_grpc kvd_ui_files drill_history > /dev/null  # generated files
  # clang-tidy takes the settings of a group of files from the folder of CMake's file that includes them.
  printf 'InheritParentConfig: true\nChecks: "-bugprone-suspicious-include"\n' > "$build/.clang-tidy"
  cp tests/.clang-tidy "$build/tests/"
  listed=$(jq -r '.[].file' "$build/compile_commands.json" | grep -vE "/$build/(proto|tests/drill/gen)/" | sort -u)
  mapfile -t sources <<< "$listed"
  if [[ -n "$ref" ]]; then
    mapfile -t sources < <(printf '%s\n' "${sources[@]}" | grep -Fxf <(printf "$PWD/%s\n" "${files[@]}"))
  fi
  # The commands may be GCC's: clang does not know all of its options, and its -Wall asks for more braces.
  [[ ${#sources[@]} -eq 0 ]] || printf '%s\0' "${sources[@]}" | xargs -0 -n 1 -P "$(nproc)" "${clang_tidy[@]}" --quiet -p "$build" \
    --extra-arg=-Wno-unknown-warning-option --extra-arg=-Wno-unused-command-line-argument \
    --extra-arg=-Wno-ignored-optimization-argument --extra-arg=-Wthread-safety --extra-arg=-Wno-missing-braces \
    2> >(grep -vE '^[0-9]+ warnings? (generated|treated)|^Suppressed|^Use -header-filter' >&2) || failed=1
fi

[[ $failed -eq 0 ]] && echo "lint: clean"
exit "$failed"
