# Simulates whole clusters in one thread. The seed determines the run.
add_library(kvd_sim STATIC
  arbitrary_requests.cc
  history.cc
  history_checker.cc
  kv_model.cc
  late_leases.cc
  member_executor.cc
  member_services.cc
  nemesis.cc
  priorities.cc
  raft_checker.cc
  replica_joins.cc
  run.cc
  service_clients.cc
  service_phase.cc
  sickness.cc
  sim_cluster.cc
  sim_network.cc
  sim_sites.cc
  swarm.cc
  tables.cc
  truth.cc
  watch_checker.cc
  watch_client.cc
  wgl_checker.cc
  workload.cc)
target_include_directories(kvd_sim PUBLIC ${CMAKE_CURRENT_SOURCE_DIR})
target_link_libraries(kvd_sim PUBLIC kvd_server_api kvd_server_features kvd_storage kvd_wal kvd_proto kvd_test_calls kvd_test_doubles
  PRIVATE kvd_warnings)
kvd_compile_together(kvd_sim proto)

add_subdirectory(operator)
add_subdirectory(stories)

add_executable(kvd-sim main.cc)
target_link_libraries(kvd-sim PRIVATE kvd_warnings kvd_sim kvd_sim_operator kvd_allocator)
kvd_precompiled(proto kvd-sim)

add_test(NAME sim_smoke COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/smoke.sh $<TARGET_FILE:kvd-sim>)
set_tests_properties(sim_smoke PROPERTIES LABELS sim TIMEOUT 900)

add_test(NAME sim_operator COMMAND kvd-sim --operator --seed=1 --seeds=90 --jobs=2)
set_tests_properties(sim_operator PROPERTIES LABELS sim TIMEOUT 600)

add_test(NAME sim_read_replicas COMMAND kvd-sim --read-replicas --seed=1 --seeds=12 --jobs=2)
add_test(NAME sim_operator_read_replicas COMMAND kvd-sim --operator --read-replicas --seed=1 --seeds=20 --jobs=2)
add_test(NAME sim_sickness COMMAND kvd-sim --sickness --seed=1 --seeds=200 --jobs=2)
set_tests_properties(sim_sickness sim_read_replicas sim_operator_read_replicas PROPERTIES LABELS sim TIMEOUT 300)

kvd_core_tests(sim_ smoke operator read_replicas operator_read_replicas sickness)
kvd_busy_tests(3 sim_ smoke operator)

add_test(NAME sim_minute COMMAND kvd-sim --minute)
set_tests_properties(sim_minute PROPERTIES LABELS "sim;unsanitized" TIMEOUT 120)  # it measures CPU time

add_test(NAME sim_regressions COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/regressions.sh)
set_tests_properties(sim_regressions PROPERTIES LABELS "sim;lint" TIMEOUT 60)

kvd_allow_for_sanitizers()
