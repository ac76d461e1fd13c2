#!/usr/bin/env bash
# The ban list: calls that make a run depend on more than its inputs, and calls that have a better replacement here. Prints
# every forbidden line with its replacement.
set -euo pipefail
cd "$(dirname "$0")/.."
source scripts/search-lib.sh
bad=0

# ban PATTERN WHERE... -- ALLOWED_FILES INSTEAD: ALLOWED_FILES is an extended pattern of paths ("-" for none).
ban() {
  local pattern=$1 allowed=$2 instead=$3
  shift 3
  local hits
  hits=$(search -rnE --include='*.h' --include='*.cc' "$pattern" "$@" |
    search -vE '^[^:]*:[0-9]+:\s*//')
  [[ "$allowed" == - ]] || hits=$(search -vE "^($allowed)" <<< "$hits")
  [[ -n "$hits" ]] || return 0
  sed "s|\$|  <- $instead|" <<< "$hits" >&2
  bad=1
}

# src/client and src/embed block the threads of the program that uses them, and never run in the simulation.
ban '\bstd::j?thread([^:a-zA-Z_]|$)|\bpthread_create\b|\bstd::async\b' \
  'src/base/(on_demand_)?executor\.|src/base/threads\.|src/base/log\.cc|src/net/io_thread|src/net/dns/host_lookup\.cc|src/client/|src/embed/' 'post to a base::Executor' src
ban '\bstd::random_device\b|\bs?rand\(\)|\bstd::mt19937|\babsl::BitGen\b|\bgetrandom\(' \
  'src/base/random\.cc' 'draw from the base::Random that was given' src
ban '(system|high_resolution)_clock\b|\bclock_gettime\(|\bgettimeofday\(|[^_a-zA-Z]time\((nullptr|NULL|0)\)|\babsl::(Now|ToChronoTime)\(' \
  'src/base/clock\.cc' 'the monotonic clock for durations, and base::Clock::Wall for labels' src tools
ban 'steady_clock::now|\bSteadyNow\(' 'src/base/steady_time\.h|src/client/|src/embed/' 'ask the base::Clock that was given' src
ban '(==|!=|find\(|_with\(|Contains\(.*,) ?"etcdserver: ' 'src/common/errors/' 'ErrorFromText' src tools
ban '"[^"]*(Input/output error|Too many open files|No space left)' - 'the error number: base/io_error.h' src tools
# Calls to the machine's file system block anyway, and never run in the simulation.
ban 'sleep_(for|until)\(|\bu?sleep\(|\bnanosleep\(|\babsl::SleepFor\(' \
  'src/client/|src/embed/|src/base/io_error\.cc' 'base::Executor::PostAfter' src
ban '\bgetenv\(' 'src/server/config/sd_notify\.cc|src/net/tls/system_cas\.cc|src/client/channel/connector\.cc|tools/' 'settings come through server/config' src tools
ban '\bunordered_(map|set)<|\b(flat|node)_hash_(map|set)<' - 'ordered containers: a walk must not depend on a hash' src/raft
ban '\bthrow\b' - 'absl::Status' src
ban '\bassert\(' - 'KVD_CHECK, which stays on' src tools
ban '\busing namespace\b' - 'names from namespaces one by one' src tools tests
ban '\b(TODO|FIXME|XXX|HACK)\b' - 'finish it, or leave it out' src tools tests bench
ban '\bstd::(cout|cerr)\b|\bprintf\(' 'tools/|src/base/(check|log)\.cc' 'KVD_LOG' src

while IFS= read -r file; do
  echo "$file  <- a header begins with what it is for, then #pragma once" >&2
  bad=1
done < <(search -rL --include='*.h' '^#pragma once' src tools tests)

[[ $bad -eq 0 ]] && echo "ban list: clean"
exit "$bad"
