# shellcheck shell=bash
# Installs the linters that Debian lacks in $tools, and names the others. To be sourced at the top of the repository.
scripts/install-deps.sh lint
tools=build/lint-tools
if ! cat scripts/lint-{requirements.txt,package.json} | cmp -s - $tools/installed.txt; then
  /usr/bin/python3 -m venv --clear $tools
  $tools/bin/python -m pip install --quiet --no-compile --requirement scripts/lint-requirements.txt
  cp scripts/lint-package.json $tools/package.json
  npm install --prefix $tools --loglevel=error --ignore-scripts --no-audit --no-fund > /dev/null
  cat scripts/lint-{requirements.txt,package.json} > $tools/installed.txt
fi

# Each version of clang-format formats differently, and only Debian 12 has version 14.
clang_format=$(command -v clang-format-14 || echo $tools/bin/clang-format)
[[ -x $clang_format ]] || $tools/bin/python -m pip install --quiet clang-format==14.0.6
