kvd_test(server_limits_test
  SOURCES tenants_test.cc write_limits_test.cc
  DEPS kvd_server_api kvd_server_replica kvd_sim kvd_test_calls kvd_proto
  LABELS unit sim)
target_include_directories(server_limits_test PRIVATE ${CMAKE_CURRENT_SOURCE_DIR}/../../api)
