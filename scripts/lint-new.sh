#!/usr/bin/env bash
# Runs clang-format, ruff, mypy, shellcheck, ESLint and gofmt on the files that scripts/new-files.py lists. Takes a few seconds.
set -euo pipefail
cd "$(dirname "$0")/.."

source scripts/lint-lib.sh

cxx=$(scripts/new-files.py c++)
python=$(scripts/new-files.py python)
shell=$(scripts/new-files.py shell)
javascript=$(scripts/new-files.py javascript)
go=$(scripts/new-files.py go)
python_source=$(sed -E '\,^tests/|(^|/)test_[^/]*$,d' <<< "$python")

failed=()
# check NAME FILES COMMAND...: FILES has one name a line.
check() {
  local name=$1 files
  mapfile -t files < <(printf '%s' "$2")
  shift 2
  echo "$name: ${#files[@]} new files"
  [[ ${#files[@]} -eq 0 ]] || "$@" "${files[@]}" || failed+=("$name")
}

# `go vet` needs a program's modules, so the test that builds the program runs it.
go_format() {
  local differences
  differences=$("$("$(scripts/find-go.sh)" env GOROOT)/bin/gofmt" -s -d "$@") && [[ -z $differences ]] && return
  echo "$differences"
  return 1
}

check clang-format "$cxx" "$clang_format" --dry-run -Werror
check ruff "$python" $tools/bin/python -m ruff check --quiet --config ruff.toml
check mypy "$python_source" $tools/bin/python -m mypy --no-error-summary --config-file mypy.ini
check shellcheck "$shell" shellcheck --external-sources --source-path=SCRIPTDIR
check eslint "$javascript" env NODE_PATH="$PWD/$tools/node_modules" $tools/node_modules/.bin/eslint --max-warnings=0
check gofmt "$go" go_format

if [[ ${#failed[@]} -gt 0 ]]; then
  echo "lint of new files failed: ${failed[*]}" >&2
  exit 1
fi
