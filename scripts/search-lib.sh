# shellcheck shell=bash
# For scripts that check rules by searching the sources.

trap 'echo "$0: a search has failed" >&2; exit 2' USR1

# search ARGUMENT...: grep, for which finding nothing is no failure. An error, such as a missing folder or a wrong pattern,
# makes the script exit. That takes a signal, because the exit code of a process substitution is lost.
search() {
  grep "$@" || [[ $? -eq 1 ]] || kill -USR1 $$
}
