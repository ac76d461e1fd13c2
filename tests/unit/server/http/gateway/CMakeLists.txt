kvd_test(server_gateway_test
  SOURCES
    gateway_test.cc
    json_body_test.cc
    json_test.cc
    openapi_test.cc
  DEPS kvd_server_http kvd_server_api kvd_sim kvd_test_calls kvd_proto
  LABELS unit sim)
# For the fixture with the services of a member.
target_include_directories(server_gateway_test PRIVATE ${CMAKE_SOURCE_DIR}/tests/unit/server/api)
kvd_compile_together(server_gateway_test test)
