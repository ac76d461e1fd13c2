# The shortest first build, for `make run PRESET=quick`. Most of a compiler's time goes into headers, so up to 48 files are
# one unit, and all units share precompiled headers. The preset uses clang, which also precompiles their templates.
#
# Every source file sees these headers here. The other presets check its includes, and report its warnings.
option(KVD_QUICK "Compile most folders at once, with precompiled headers and without warnings" OFF)
if(NOT KVD_QUICK)
  return()
endif()

# gRPC asks for -pthread, and precompiled headers need the flags of their users.
add_compile_options(-w -pthread)
file(CONFIGURE OUTPUT ${kvd_BINARY_DIR}/headers.cc CONTENT "")
add_library(kvd_headers OBJECT ${kvd_BINARY_DIR}/headers.cc)
target_link_libraries(kvd_headers PRIVATE kvd_proto)
target_precompile_headers(kvd_headers PRIVATE
  <algorithm> <chrono> <condition_variable> <deque> <filesystem> <fstream> <functional> <future> <map> <optional> <set>
  <thread> <variant>
  <absl/container/flat_hash_map.h> <absl/container/flat_hash_set.h> <absl/functional/any_invocable.h>
  <absl/status/statusor.h> <absl/strings/str_format.h> <absl/strings/str_join.h> <absl/strings/str_split.h>
  <absl/synchronization/mutex.h>
  <etcdserverpb/raft_internal.pb.h> <etcdserverpb/rpc.pb.h> <raftpb/raft.pb.h>)
