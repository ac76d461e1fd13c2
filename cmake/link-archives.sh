#!/usr/bin/env bash
# The linker's launcher in KvdDependencies.cmake: link-archives.sh COMPILER ARGUMENT...
#
# It replaces the shared C++ libraries with the archives beside them: all or none, because a shared one would bring second
# copies of the others, with their own globals. If an archive is missing, or needs a library that the system's package files do
# not name, the program gets the shared libraries.
set -u
first=() runtime=(-static-libstdc++) rest=()
for word in "${@:2}"; do
  if [[ $word =~ ^(.*/lib(absl_|address_sorting|gflags|gpr|grpc|protobuf|pugixml|re2|rocksdb|upb|utf8_)[^/.]*)[.]so[.0-9]*$ ]]; then
    rest+=("${BASH_REMATCH[1]}.a")
  elif [[ $word =~ ^-l(re2|snappy)$ ]]; then
    rest+=("-l:lib${BASH_REMATCH[1]}.a")
  else
    rest+=("$word")
  fi
  # The loader searches the libraries in their order, and most symbols that it looks up are libcrypto's own.
  [[ $word != */libcrypto.so ]] || first=("$word")
  [[ $word != */libjemalloc.so ]] || runtime=()  # it loads the shared libstdc++ anyway
done
"$1" "${first[@]}" -Wl,--as-needed "${runtime[@]}" "${rest[@]}" 2> /dev/null || exec "$@"
