#!/usr/bin/env bash
# Prints the path of a Go that can build etcd: 1.26 or newer. If the machine has none, installs one in build/go.
#
# Debian 12 has Go 1.19. Go's releases are also Go modules, so any Go can download one and verify its checksum.
set -euo pipefail
cd "$(dirname "$0")/.."

release=1.27.3
own=$PWD/build/go/$release

# go_from MINOR: prints the first Go of the machine that is at least 1.MINOR.
go_from() {
  local candidate minor
  for candidate in "$(command -v go || true)" /usr/local/go/bin/go /usr/lib/go-*/bin/go "$own/bin/go"; do
    [[ -x "$candidate" ]] || continue
    minor=$(GOTOOLCHAIN=local "$candidate" version | sed -nE 's/^go version go1\.([0-9]+).*/\1/p')
    if [[ "${minor:-0}" -ge $1 ]]; then
      echo "$candidate"
      return 0
    fi
  done
  return 1
}

if go_from 26; then exit 0; fi

go_from 19 > /dev/null || scripts/install-deps.sh go >&2
old=$(go_from 19) || { echo "find-go: install Go 1.19 or newer" >&2; exit 1; }
echo "find-go: installing Go $release in build/go" >&2
mkdir -p build/go
download=$(mktemp -d "$PWD/build/go/download.XXXXXX")
trap 'rm -rf "$download"' EXIT
module=golang.org/toolchain@v0.0.1-go$release.$("$old" env GOHOSTOS)-$("$old" env GOHOSTARCH)
(cd "$download" && GOPATH=$download GOMODCACHE=$download/modules "$old" mod download -modcacherw "$module")
# A module has no file modes, and no go.mod in its subfolders. Go 1.19 does not restore them.
unpacked=$download/modules/$module
chmod -R a+x "$unpacked/bin" "$unpacked/pkg/tool"
find "$unpacked" -name _go.mod -print0 | while IFS= read -r -d '' file; do mv -f "$file" "${file%_go.mod}go.mod"; done
rm -rf "$own"
mv "$unpacked" "$own"
go_from 26
