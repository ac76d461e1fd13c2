# Drills: real processes that are killed, paused, cut off and filled up, and the histories of their clients, which the
# checkers of the simulation check.
set(drill_gen ${CMAKE_CURRENT_BINARY_DIR}/gen)
file(MAKE_DIRECTORY ${drill_gen})
add_custom_command(
  OUTPUT ${drill_gen}/history.pb.cc ${drill_gen}/history.pb.h
  COMMAND protobuf::protoc -I ${CMAKE_CURRENT_SOURCE_DIR} -I ${CMAKE_SOURCE_DIR}/proto --cpp_out=${drill_gen}
    ${CMAKE_CURRENT_SOURCE_DIR}/history.proto
  DEPENDS ${CMAKE_CURRENT_SOURCE_DIR}/history.proto kvd_system_headers ${KVD_SYSTEM_STAMP})
add_library(drill_history STATIC ${drill_gen}/history.pb.cc)
target_include_directories(drill_history SYSTEM PUBLIC ${drill_gen})
target_link_libraries(drill_history PUBLIC kvd_proto)

add_library(drill_check STATIC check_history.cc)
target_include_directories(drill_check PUBLIC ${CMAKE_CURRENT_SOURCE_DIR})
target_link_libraries(drill_check PUBLIC kvd_sim PRIVATE kvd_warnings drill_history)

add_executable(kvd-check-history check_history_main.cc)
target_link_libraries(kvd-check-history PRIVATE kvd_warnings drill_check)

add_executable(drill_clients clients.cc clients_main.cc recorder.cc)
target_link_libraries(drill_clients PRIVATE
  kvd_warnings drill_history kvd_base kvd_test_support kvd_proto kvd_proto_grpc Threads::Threads)
kvd_compile_together(drill_clients grpc)
kvd_optimize_less(drill_clients)
kvd_precompiled(proto drill_history drill_check kvd-check-history)

# All of them in a short form; `make drill` runs them in full.
add_test(NAME drill COMMAND ${KVD_SYSTEM_PYTHON} ${CMAKE_CURRENT_SOURCE_DIR}/drill.py
  --short --bin-dir ${CMAKE_RUNTIME_OUTPUT_DIRECTORY})
set_tests_properties(drill PROPERTIES LABELS drill TIMEOUT 600 SKIP_RETURN_CODE 77)
kvd_busy_tests(3 "" drill)

add_test(NAME drill_self_repair_short COMMAND ${KVD_SYSTEM_PYTHON} ${CMAKE_CURRENT_SOURCE_DIR}/self_repair.py
  --bin-dir ${CMAKE_RUNTIME_OUTPUT_DIRECTORY})
add_test(NAME drill_salvage COMMAND ${KVD_SYSTEM_PYTHON} ${CMAKE_CURRENT_SOURCE_DIR}/salvage.py
  --bin-dir ${CMAKE_RUNTIME_OUTPUT_DIRECTORY})
add_test(NAME drill_transfer COMMAND ${KVD_SYSTEM_PYTHON} ${CMAKE_CURRENT_SOURCE_DIR}/transfer.py
  --bin-dir ${CMAKE_RUNTIME_OUTPUT_DIRECTORY})
set_tests_properties(drill_self_repair_short drill_salvage drill_transfer PROPERTIES LABELS drill TIMEOUT 300)
foreach(rounds 100 500)
  add_test(NAME drill_salvage_${rounds} COMMAND ${KVD_SYSTEM_PYTHON} ${CMAKE_CURRENT_SOURCE_DIR}/salvage_property.py
    --rounds ${rounds} --bin-dir ${CMAKE_RUNTIME_OUTPUT_DIRECTORY})
  set_tests_properties(drill_salvage_${rounds} PROPERTIES LABELS drill TIMEOUT 900)
endforeach()
kvd_long_tests(storage drill_ salvage_500)
add_test(NAME drill_self_repair_long COMMAND ${KVD_SYSTEM_PYTHON} ${CMAKE_CURRENT_SOURCE_DIR}/self_repair.py
  --rounds 25 --megabytes 1000 --bin-dir ${CMAKE_RUNTIME_OUTPUT_DIRECTORY})
set_tests_properties(drill_self_repair_long PROPERTIES LABELS drill TIMEOUT 3600)
kvd_long_tests(repair drill_ self_repair_long)

add_test(NAME drill_disk_space_short COMMAND ${KVD_SYSTEM_PYTHON} ${CMAKE_CURRENT_SOURCE_DIR}/disk_space.py
  short recipe transfers --bin-dir ${CMAKE_RUNTIME_OUTPUT_DIRECTORY})
add_test(NAME drill_disk_space_long COMMAND ${KVD_SYSTEM_PYTHON} ${CMAKE_CURRENT_SOURCE_DIR}/disk_space.py
  matrix steady shared --bin-dir ${CMAKE_RUNTIME_OUTPUT_DIRECTORY})
set_tests_properties(drill_disk_space_short PROPERTIES LABELS drill TIMEOUT 600 SKIP_RETURN_CODE 77)
set_tests_properties(drill_disk_space_long PROPERTIES LABELS drill TIMEOUT 1800 SKIP_RETURN_CODE 77)
kvd_long_tests(load drill_ disk_space_long)
add_test(NAME drill_full_leader COMMAND ${KVD_SYSTEM_PYTHON} ${CMAKE_CURRENT_SOURCE_DIR}/full_leader.py
  --bin-dir ${CMAKE_RUNTIME_OUTPUT_DIRECTORY})
set_tests_properties(drill_full_leader PROPERTIES LABELS drill TIMEOUT 300 SKIP_RETURN_CODE 77)

foreach(rounds 1 20)
  add_test(NAME drill_dead_leader_${rounds} COMMAND ${KVD_SYSTEM_PYTHON} ${CMAKE_CURRENT_SOURCE_DIR}/dead_leader.py
    --rounds ${rounds} --bin-dir ${CMAKE_RUNTIME_OUTPUT_DIRECTORY})
  set_tests_properties(drill_dead_leader_${rounds} PROPERTIES LABELS drill TIMEOUT 1200 SKIP_RETURN_CODE 77)
endforeach()
kvd_long_tests(gate drill_ dead_leader_20)
add_test(NAME drill_dead_leader_beside_etcd COMMAND ${KVD_SYSTEM_PYTHON} ${CMAKE_CURRENT_SOURCE_DIR}/dead_leader_beside_etcd.py
  --rounds 2 --bin-dir ${CMAKE_RUNTIME_OUTPUT_DIRECTORY} --work-dir ${CMAKE_BINARY_DIR}/tests/conformance)
set_tests_properties(drill_dead_leader_beside_etcd PROPERTIES LABELS drill TIMEOUT 1800 SKIP_RETURN_CODE 77)
add_test(NAME drill_frozen_leader_leases COMMAND ${KVD_SYSTEM_PYTHON} ${CMAKE_CURRENT_SOURCE_DIR}/frozen_leader_leases.py
  --bin-dir ${CMAKE_RUNTIME_OUTPUT_DIRECTORY} --work-dir ${CMAKE_BINARY_DIR}/tests/conformance)
add_test(NAME drill_healthy_elections COMMAND ${KVD_SYSTEM_PYTHON} ${CMAKE_CURRENT_SOURCE_DIR}/healthy_elections.py
  --bin-dir ${CMAKE_RUNTIME_OUTPUT_DIRECTORY})
add_test(NAME drill_stalled_leader_events COMMAND ${KVD_SYSTEM_PYTHON} ${CMAKE_CURRENT_SOURCE_DIR}/stalled_leader_events.py
  --bin-dir ${CMAKE_RUNTIME_OUTPUT_DIRECTORY} --work-dir ${CMAKE_BINARY_DIR}/tests/conformance)
set_tests_properties(drill_frozen_leader_leases drill_stalled_leader_events drill_healthy_elections
  PROPERTIES LABELS drill TIMEOUT 2400 SKIP_RETURN_CODE 77)
kvd_long_tests(kubernetes drill_ dead_leader_beside_etcd frozen_leader_leases stalled_leader_events)
kvd_long_tests(load drill_ healthy_elections)

foreach(case distant replaced transfers pauses abandoned mixed)
  add_test(NAME drill_renewals_${case} COMMAND ${KVD_SYSTEM_PYTHON} ${CMAKE_CURRENT_SOURCE_DIR}/renewals.py
    ${case} --bin-dir ${CMAKE_RUNTIME_OUTPUT_DIRECTORY})
  set_tests_properties(drill_renewals_${case} PROPERTIES LABELS drill TIMEOUT 300 SKIP_RETURN_CODE 77)
endforeach()

# The drills for the storage engine. A sanitizer's runtime has to be the first library of a process, so they cannot
# preload theirs in such a build.
if(NOT KVD_SANITIZE)
  add_library(drill_faults MODULE faults.cc)
  set_target_properties(drill_faults PROPERTIES LIBRARY_OUTPUT_DIRECTORY ${CMAKE_RUNTIME_OUTPUT_DIRECTORY})
  target_compile_options(drill_faults PRIVATE -Wp,-U_FORTIFY_SOURCE)  # glibc would define the functions that it replaces
  target_link_libraries(drill_faults PRIVATE kvd_warnings ${CMAKE_DL_LIBS})
  add_executable(drill_split_tables split_tables.cc)
  target_link_libraries(drill_split_tables PRIVATE kvd_warnings kvd_storage)

  function(kvd_engine_drill drill form timeout)
    add_test(NAME drill_${drill}_${form} COMMAND ${KVD_SYSTEM_PYTHON} ${CMAKE_CURRENT_SOURCE_DIR}/engine_drill.py
      ${drill} ${ARGN} --bin-dir ${CMAKE_RUNTIME_OUTPUT_DIRECTORY})
    set_tests_properties(drill_${drill}_${form} PROPERTIES LABELS drill TIMEOUT ${timeout})
  endfunction()
  kvd_engine_drill(damage short 300 --rounds 60 --seed 3)
  kvd_engine_drill(crashes short 300 --rounds 30 --seed 3)
  kvd_engine_drill(damage long 3600 --rounds 1000)
  kvd_engine_drill(crashes long 3600 --rounds 300)
  kvd_busy_tests(2 drill_ damage_short crashes_short)
  kvd_long_tests(storage drill_ damage_long)
  kvd_long_tests(storage drill_ crashes_long)
endif()

# Faults as real clients see them. One client loads libkvd into Python, which has no sanitizer's runtime.
if(NOT KVD_SANITIZE)
  function(kvd_real_clients_drill name script timeout)
    add_test(NAME drill_${name} COMMAND ${KVD_SYSTEM_PYTHON} ${CMAKE_CURRENT_SOURCE_DIR}/real_clients/${script}.py ${ARGN}
      --bin-dir ${CMAKE_RUNTIME_OUTPUT_DIRECTORY} --work-dir ${CMAKE_BINARY_DIR}/tests/conformance)
    set_tests_properties(drill_${name} PROPERTIES LABELS drill TIMEOUT ${timeout} SKIP_RETURN_CODE 77)
  endfunction()
  kvd_real_clients_drill(real_clients_short run 600 --short)
  kvd_real_clients_drill(own_clients own_clients 300)
  kvd_real_clients_drill(real_clients_judge judge_test 60)
  kvd_real_clients_drill(real_clients_long run 1800)
  kvd_real_clients_drill(api_server api_server 1200)
  kvd_real_clients_drill(mixed_calls_short mixed_calls 300 short)
  kvd_real_clients_drill(mixed_calls_long mixed_calls 1800 long)
  kvd_long_tests(real-clients drill_ real_clients_long mixed_calls_long)
  kvd_long_tests(kubernetes drill_ api_server)
endif()

# Verdicts on health against what clients get.
add_test(NAME drill_health_short COMMAND ${KVD_SYSTEM_PYTHON} ${CMAKE_CURRENT_SOURCE_DIR}/health/verdict_drill.py
  --faults closed-peer-port,thin-link --at reader,leader --bin-dir ${CMAKE_RUNTIME_OUTPUT_DIRECTORY})
add_test(NAME drill_health_long COMMAND ${KVD_SYSTEM_PYTHON} ${CMAKE_CURRENT_SOURCE_DIR}/health/verdict_drill.py
  --bin-dir ${CMAKE_RUNTIME_OUTPUT_DIRECTORY})
set_tests_properties(drill_health_short PROPERTIES LABELS drill TIMEOUT 600 SKIP_RETURN_CODE 77)
set_tests_properties(drill_health_long PROPERTIES LABELS drill TIMEOUT 3600 SKIP_RETURN_CODE 77)
kvd_long_tests(monitoring drill_ health_long)

# Failed file calls and moved directories, in a server and in the library.
if(NOT KVD_SANITIZE)
  function(kvd_files_drill name script timeout)
    add_test(NAME drill_${name} COMMAND ${KVD_SYSTEM_PYTHON} ${CMAKE_CURRENT_SOURCE_DIR}/files/${script}.py ${ARGN}
      --bin-dir ${CMAKE_RUNTIME_OUTPUT_DIRECTORY})
    set_tests_properties(drill_${name} PROPERTIES LABELS drill TIMEOUT ${timeout} SKIP_RETURN_CODE 77
      ENVIRONMENT "KVD_LIBRARY=$<TARGET_FILE:kvd_embed>;PYTHONDONTWRITEBYTECODE=1")
  endfunction()
  kvd_files_drill(moved_directory moved_directory 600)
  kvd_files_drill(lost_volume lost_volume 600)
  kvd_files_drill(power_failures_short power_failures 600 --rounds 2)
  kvd_files_drill(power_failures_long power_failures 3600 --rounds 20)
  kvd_long_tests(gate drill_ power_failures_long)
  kvd_files_drill(io_errors_known io_errors 900 --known)
  kvd_files_drill(io_errors_short io_errors 900 --rounds 8)
  kvd_files_drill(io_errors_long io_errors 3600)
  kvd_files_drill(io_errors_lasting io_errors 3600 --seed 2 --seconds 12 --rounds 30)
  kvd_files_drill(btrfs btrfs 300)
  kvd_long_tests(storage drill_ io_errors_long io_errors_lasting btrfs)
endif()

# Locks and elections. One kind of client is libkvd in Python.
if(NOT KVD_SANITIZE)
  function(kvd_lock_drill form timeout)
    add_test(NAME drill_locks_${form} COMMAND ${KVD_SYSTEM_PYTHON} ${CMAKE_CURRENT_SOURCE_DIR}/locks/lock_drill.py ${ARGN}
      --bin-dir ${CMAKE_RUNTIME_OUTPUT_DIRECTORY} --work-dir ${CMAKE_CURRENT_BINARY_DIR}/locks_${form})
    set_tests_properties(drill_locks_${form} PROPERTIES LABELS drill TIMEOUT ${timeout} SKIP_RETURN_CODE 77
      ENVIRONMENT "KVD_LIBRARY=$<TARGET_FILE:kvd_embed>;PYTHONDONTWRITEBYTECODE=1")
  endfunction()
  kvd_lock_drill(short 600 --faults partition)
  kvd_lock_drill(long 2400 --seeds 8)
  kvd_long_tests(cluster drill_ locks_long)
endif()

kvd_allow_for_sanitizers()
