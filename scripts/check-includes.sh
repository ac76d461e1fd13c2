#!/usr/bin/env bash
# The include rule of the source tree: a module includes only modules below it.
#
#   base <- raft, wal, storage, net <- server <- embed, tools
#   base, storage <- common <- server, client
#   base, net, storage/image <- client <- embed, tools
#
# raft, wal, storage and net do not know one another. Within server, a part includes only parts below it. Headers are
# named from the root of src/ ("wal/wal.h"), never by "../". Prints every line that breaks the rule.
set -euo pipefail
cd "$(dirname "$0")/.."
source scripts/search-lib.sh
bad=0

# complain FILE:LINE:TEXT REASON
complain() {
  echo "$1  <- $2" >&2
  bad=1
}

# allowed MODULE: what its sources may include, as a pattern of first path components.
allowed() {
  case "$1" in
    base) echo 'base' ;;
    raft | wal | storage | net) echo "base|$1|proto" ;;
    common) echo 'base|storage|common|proto' ;;
    client) echo 'base|net|storage|common|client' ;;
    server) echo 'base|raft|wal|storage|net|common|server|proto' ;;
  esac
}

modules='base|raft|wal|storage|net|common|client|embed|server|tools|tests'
for module in base raft wal storage net common client server; do
  permitted=$(allowed "$module")
  while IFS= read -r hit; do
    [[ "$hit" =~ include\ \"($modules)/ ]] || continue
    first=${BASH_REMATCH[1]}
    [[ "$first" =~ ^($permitted)$ ]] || complain "$hit" "$module must not include $first"
  done < <(search -rnE '^\s*#\s*include "' --include='*.h' --include='*.cc' "src/$module")
done

while IFS= read -r hit; do
  complain "$hit" 'headers are named from the root of src/'
done < <(search -rnE '^\s*#\s*include [<"]\.\./|/\.\./' --include='*.h' --include='*.cc' src tools tests bench |
  search -E '#\s*include')

# The consensus core is pure: no I/O, no threads, no clock, no logging.
while IFS= read -r hit; do
  complain "$hit" 'the consensus core is a pure state machine'
done < <(search -rnE '^\s*#\s*include ["<](thread|mutex|condition_variable|fstream|iostream|fcntl.h|unistd.h|base/(log|file_system|executor|clock).h|absl/synchronization/|absl/time/clock)' \
  src/raft)

# Heavy libraries must not spread through headers: a header that includes one is not included by another module's headers.
while IFS= read -r header; do
  module=$(cut -d/ -f2 <<< "$header")
  while IFS= read -r hit; do
    complain "$hit" "this header pulls in a heavy library; headers of other modules must not"
  done < <(search -rnF "#include \"${header#src/}\"" --include='*.h' src tools | search -v "^src/$module/")
done < <(search -rlE '^\s*#\s*include [<"](rocksdb/|boost/asio|boost/beast|nghttp2/|openssl/|yaml[.]h|spdlog/|grpcpp/)' \
  --include='*.h' src)

# The parts of server, lowest first, are those of its CMakeLists.txt.
read -r -a parts < <(sed -nE 's/^foreach\(part (.*)\)$/\1/p' src/server/CMakeLists.txt)
[[ ${#parts[@]} -gt 1 ]] || complain src/server/CMakeLists.txt 'the list of parts is not where it was'
for i in "${!parts[@]}"; do
  for above in "${parts[@]:i+1}"; do
    while IFS= read -r hit; do
      complain "$hit" "server/${parts[i]} must not include server/$above"
    done < <(search -rnE "#\s*include \"server/$above/" "src/server/${parts[i]}")
  done
done

# Every request passes the gate: what serves clients knows neither the node nor the replica below it.
for part in api http member/compaction; do
  while IFS= read -r hit; do
    complain "$hit" "server/$part reaches the node through server/gate"
  done < <(search -rnE '#\s*include "server/(features|node|replica)/' "src/server/$part")
done
while IFS= read -r hit; do
  complain "$hit" 'headers of the gate hide the node from those who include them'
done < <(search -rnE '#\s*include "server/(features|node|replica)/' --include='*.h' src/server/gate)

# Node knows its parts, and only the assembly knows the features. A part or a feature that named them would close a cycle.
while IFS= read -r hit; do
  complain "$hit" 'a part or a feature gets NodeCore and the parts that it uses, not the node'
done < <(search -rnE '#\s*include "server/(node/node|features/node_with_features)\.h"|^class Node(WithFeatures)?;' \
  --exclude='node.cc' --exclude='node_with_features.*' src/server/node src/server/features)
# The checks of the data have one header. member_hash.h is a format, which the start reads too.
while IFS= read -r hit; do
  complain "$hit" 'include server/node/integrity/integrity.h'
done < <(search -rnE '#\s*include "server/node/integrity/' --exclude-dir=integrity src | search -vE '/(integrity|member_hash)\.h"')

[[ $bad -eq 0 ]] && echo "include rule: clean"
exit "$bad"
