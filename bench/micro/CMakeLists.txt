# Micro-benchmarks: kvd_bench(name modules...) builds name from name.cc.
add_library(kvd_bench_instructions STATIC instructions.cc)
target_include_directories(kvd_bench_instructions PUBLIC ${CMAKE_CURRENT_SOURCE_DIR})
target_link_libraries(kvd_bench_instructions PUBLIC benchmark::benchmark PRIVATE kvd_warnings)

function(kvd_bench name)
  add_executable(${name} ${name}.cc)
  target_link_libraries(${name} PRIVATE kvd_warnings ${ARGN} kvd_bench_instructions benchmark::benchmark_main)
  kvd_precompiled(std ${name})
  set_target_properties(${name} PROPERTIES RUNTIME_OUTPUT_DIRECTORY ${CMAKE_BINARY_DIR}/bench)
endfunction()

kvd_bench(raft_bench kvd_raft)
kvd_bench(storage_bench kvd_storage)
kvd_bench(index_bench kvd_storage)
kvd_bench(wal_bench kvd_wal)
kvd_bench(frame_bench kvd_net)
kvd_bench(watch_bench kvd_server_watch)

# Not a benchmark by itself: h2load drives it.
add_executable(echo_server echo_server.cc)
target_link_libraries(echo_server PRIVATE kvd_warnings kvd_net)
set_target_properties(echo_server PROPERTIES RUNTIME_OUTPUT_DIRECTORY ${CMAKE_BINARY_DIR}/bench)
