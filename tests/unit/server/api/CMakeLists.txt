kvd_test(server_api_test
  SOURCES
    authentication_test.cc
    ended_access_test.cc
    kv_service_test.cc
    lock_queue_test.cc
    member_services_test.cc
    recipe_test.cc
  DEPS kvd_server_api kvd_sim kvd_test_calls kvd_proto
  LABELS unit sim)
kvd_compile_together(server_api_test test)
