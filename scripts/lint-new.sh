#!/usr/bin/env bash
# Runs clang-format, ruff, mypy and shellcheck on the files that scripts/new-files.py lists. Takes a few seconds.
set -euo pipefail
cd "$(dirname "$0")/.."

scripts/install-deps.sh lint
tools=build/lint-tools
if ! cmp -s scripts/lint-requirements.txt $tools/installed.txt; then
  /usr/bin/python3 -m venv --clear $tools
  $tools/bin/python -m pip install --quiet --no-compile --requirement scripts/lint-requirements.txt
  cp scripts/lint-requirements.txt $tools/installed.txt
fi

cxx=$(scripts/new-files.py c++)
python=$(scripts/new-files.py python)
shell=$(scripts/new-files.py shell)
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

check clang-format "$cxx" clang-format-14 --dry-run -Werror
check ruff "$python" $tools/bin/python -m ruff check --quiet --config ruff.toml
check mypy "$python_source" $tools/bin/python -m mypy --no-error-summary --config-file mypy.ini
check shellcheck "$shell" shellcheck --external-sources --source-path=SCRIPTDIR

if [[ ${#failed[@]} -gt 0 ]]; then
  echo "lint of new files failed: ${failed[*]}" >&2
  exit 1
fi
