# Precompiled headers. They have only libraries and generated code, so they open no way around the include rule.
#
# kvd_precompiled(SET TARGET...) gives the targets one of these sets. A set is compiled when a target first needs it.
#
#   std     the standard library and Abseil
#   asio    std, and Boost.Asio
#   proto   std, JSON and the messages
#   grpc    proto, the gRPC library and the stubs. The target must link them
#   hidden  proto and the gRPC library, for a target that hides its symbols
#   test    proto and GoogleTest. The target is not optimised; the libraries under test keep their flags
#
# KVD_UNITY=OFF turns them off, so that clang-tidy and clangd see each file with its own includes.

# Ninja does not notice an update of the system's packages, and clang then refuses the precompiled headers. So they and the
# generated code depend on this empty header, which gets a new time after such an update.
set(KVD_SYSTEM_STAMP ${kvd_BINARY_DIR}/system_stamp.h)
set(kvd_system_folders ${CMAKE_CXX_IMPLICIT_INCLUDE_DIRECTORIES} ${KVD_ROCKSDB_INCLUDE} ${Boost_INCLUDE_DIRS})
list(REMOVE_DUPLICATES kvd_system_folders)
add_custom_target(kvd_system_headers
  COMMAND bash ${kvd_SOURCE_DIR}/scripts/system-headers.sh ${KVD_SYSTEM_STAMP} ${kvd_system_folders}
  BYPRODUCTS ${KVD_SYSTEM_STAMP} COMMENT "Checking the system's headers" VERBATIM)

function(kvd_header_set name)
  cmake_parse_arguments(SET "" "" "HEADERS;DEPS;OPTIONS" ${ARGN})
  # A precompiled header needs the same flags as its users. CMake would give programs -fPIE, and gRPC asks for -pthread.
  add_library(kvd_flags_${name} INTERFACE)
  target_compile_options(kvd_flags_${name} INTERFACE -fPIC -pthread -Wno-error=invalid-pch ${SET_OPTIONS})
  target_compile_options(kvd_flags_${name} INTERFACE $<$<CXX_COMPILER_ID:GNU>:-Wpedantic>)  # it changes a macro of GCC
  foreach(dependency absl::base ${SET_DEPS})
    target_include_directories(kvd_flags_${name} SYSTEM INTERFACE $<TARGET_PROPERTY:${dependency},INTERFACE_INCLUDE_DIRECTORIES>)
    target_compile_definitions(kvd_flags_${name} INTERFACE $<TARGET_PROPERTY:${dependency},INTERFACE_COMPILE_DEFINITIONS>)
    target_compile_options(kvd_flags_${name} INTERFACE $<TARGET_PROPERTY:${dependency},INTERFACE_COMPILE_OPTIONS>)
  endforeach()
  file(CONFIGURE OUTPUT ${kvd_BINARY_DIR}/headers.cc CONTENT "")
  add_library(kvd_headers_${name} OBJECT EXCLUDE_FROM_ALL ${kvd_BINARY_DIR}/headers.cc)
  target_link_libraries(kvd_headers_${name} PRIVATE kvd_flags_${name})
  target_precompile_headers(kvd_headers_${name} PRIVATE ${KVD_SYSTEM_STAMP} ${SET_HEADERS})
  add_dependencies(kvd_headers_${name} kvd_generated)
endfunction()

function(kvd_precompiled name)
  if(KVD_UNITY)
    foreach(target ${ARGN})
      target_link_libraries(${target} PRIVATE $<BUILD_INTERFACE:kvd_flags_${name}>)
      target_precompile_headers(${target} REUSE_FROM kvd_headers_${name})
    endforeach()
  endif()
endfunction()

if(KVD_UNITY)
  block()
    set(std <algorithm> <chrono> <condition_variable> <deque> <filesystem> <fstream> <functional> <future> <map> <optional>
      <set> <thread> <variant>
      <absl/container/flat_hash_map.h> <absl/container/flat_hash_set.h> <absl/functional/any_invocable.h>
      <absl/status/statusor.h> <absl/strings/str_format.h> <absl/strings/str_join.h> <absl/strings/str_split.h>
      <absl/synchronization/mutex.h>)
    set(proto ${std} <nlohmann/json.hpp> <etcdserverpb/raft_internal.pb.h> <etcdserverpb/rpc.pb.h> <raftpb/raft.pb.h>)
    set(proto_deps kvd_proto nlohmann_json::nlohmann_json)
    kvd_header_set(std HEADERS ${std})
    kvd_header_set(asio HEADERS ${std} <boost/asio/io_context.hpp> <boost/asio/ip/tcp.hpp> <boost/asio/post.hpp>
      <boost/asio/local/stream_protocol.hpp> <boost/asio/steady_timer.hpp> DEPS kvd_asio)
    kvd_header_set(proto HEADERS ${proto} DEPS ${proto_deps})
    kvd_header_set(grpc HEADERS ${proto} <grpcpp/grpcpp.h> <etcdserverpb/rpc.grpc.pb.h> DEPS ${proto_deps} gRPC::grpc++)
    kvd_header_set(hidden HEADERS ${proto} <grpcpp/grpcpp.h> DEPS ${proto_deps} gRPC::grpc++ OPTIONS -fvisibility=hidden)
    if(KVD_BUILD_TESTS)
      kvd_header_set(test HEADERS ${proto} <gmock/gmock.h> <gtest/gtest.h> DEPS ${proto_deps} GTest::gmock OPTIONS -O0 -Wp,-U_FORTIFY_SOURCE)
    endif()
  endblock()
endif()
