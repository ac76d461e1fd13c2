# Drills: real processes that are killed, paused, cut off and filled up, and the histories of their clients, which the
# checkers of the simulation check.
set(drill_gen ${CMAKE_CURRENT_BINARY_DIR}/gen)
file(MAKE_DIRECTORY ${drill_gen})
add_custom_command(
  OUTPUT ${drill_gen}/history.pb.cc ${drill_gen}/history.pb.h
  COMMAND protobuf::protoc -I ${CMAKE_CURRENT_SOURCE_DIR} -I ${CMAKE_SOURCE_DIR}/proto --cpp_out=${drill_gen}
    ${CMAKE_CURRENT_SOURCE_DIR}/history.proto
  DEPENDS ${CMAKE_CURRENT_SOURCE_DIR}/history.proto)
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

# All of them in a short form; `make drill` runs them in full.
add_test(NAME drill COMMAND ${KVD_SYSTEM_PYTHON} ${CMAKE_CURRENT_SOURCE_DIR}/drill.py
  --short --bin-dir ${CMAKE_RUNTIME_OUTPUT_DIRECTORY})
set_tests_properties(drill PROPERTIES LABELS drill TIMEOUT 300 SKIP_RETURN_CODE 77 RUN_SERIAL TRUE)
