kvd_test(server_usage_test
  SOURCES heavy_hitters_test.cc space_survey_test.cc usage_meter_test.cc
  DEPS kvd_server_api kvd_server_observability kvd_sim kvd_test_calls kvd_proto
  LABELS unit sim)
target_include_directories(server_usage_test PRIVATE ${CMAKE_CURRENT_SOURCE_DIR}/../../api)
