kvd_test(server_limits_test
  SOURCES tenants_test.cc waiting_writes_test.cc write_limits_test.cc
  DEPS kvd_server_api kvd_common_formats kvd_sim kvd_test_calls kvd_proto
  LABELS unit sim)
target_include_directories(server_limits_test PRIVATE ${CMAKE_CURRENT_SOURCE_DIR}/../api)
kvd_test(server_features_test
  SOURCES archive_handover_test.cc join_requests_test.cc preferred_leader_test.cc
  DEPS kvd_sim kvd_proto
  LABELS unit sim)
target_include_directories(server_features_test PRIVATE ${CMAKE_CURRENT_SOURCE_DIR}/../node)
