kvd_test(server_audit_test
  SOURCES audit_file_test.cc audit_log_test.cc request_facts_test.cc
  DEPS kvd_server_api kvd_server_observability kvd_sim kvd_test_calls kvd_proto
  LABELS unit sim)
target_include_directories(server_audit_test PRIVATE ${CMAKE_CURRENT_SOURCE_DIR}/../../api)
