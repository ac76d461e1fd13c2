kvd_test(server_health_test
  SOURCES condition_test.cc verdict_test.cc
  DEPS kvd_server_health)
