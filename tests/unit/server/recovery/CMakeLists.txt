kvd_test(server_recovery_test
  SOURCES successor_test.cc
  DEPS kvd_server_recovery)
