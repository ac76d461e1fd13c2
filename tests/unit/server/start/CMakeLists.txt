kvd_test(server_start_test
  SOURCES identity_check_test.cc plan_test.cc
  DEPS kvd_server_start)
