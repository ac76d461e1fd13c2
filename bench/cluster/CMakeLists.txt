# The load generator. Its parts are a library, so that tests/unit/bench can reach them.
add_library(kvd_bench_cluster STATIC
  apiserver_traffic.cc
  client_socket.cc
  command_gap.cc
  command_kubernetes.cc
  commands_kv.cc
  commands_other.cc
  commands_watch.cc
  event_loop.cc
  grpc_client.cc
  histogram.cc
  kv_traffic.cc
  list_traffic.cc
  load.cc
  options.cc
  pod_traffic.cc
  pod_values.cc
  process_stats.cc
  report.cc
  requests.cc
  watch_client.cc
  wire.cc)
target_include_directories(kvd_bench_cluster PUBLIC ${CMAKE_CURRENT_SOURCE_DIR})
target_link_libraries(kvd_bench_cluster PUBLIC kvd_base PRIVATE kvd_warnings PkgConfig::NGHTTP2 OpenSSL::SSL)

add_executable(kvbench kvbench.cc)
target_link_libraries(kvbench PRIVATE kvd_warnings kvd_bench_cluster)
kvd_compile_together(kvd_bench_cluster std)
kvd_precompiled(std kvbench)

add_test(NAME bench_smoke
  COMMAND ${KVD_SYSTEM_PYTHON} ${CMAKE_CURRENT_SOURCE_DIR}/smoke.py --bin-dir ${CMAKE_RUNTIME_OUTPUT_DIRECTORY})
set_tests_properties(bench_smoke PROPERTIES LABELS bench TIMEOUT 400 SKIP_RETURN_CODE 77)
add_test(NAME bench_smoke_long
  COMMAND ${KVD_SYSTEM_PYTHON} ${CMAKE_CURRENT_SOURCE_DIR}/smoke.py long --bin-dir ${CMAKE_RUNTIME_OUTPUT_DIRECTORY})
set_tests_properties(bench_smoke_long PROPERTIES LABELS bench TIMEOUT 1800 SKIP_RETURN_CODE 77)
kvd_busy_tests(2 bench_ smoke)
kvd_long_tests(kubernetes bench_ smoke_long)
