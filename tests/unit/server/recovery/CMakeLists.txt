kvd_test(server_recovery_test
  SOURCES failover_record_test.cc meeting_test.cc successor_test.cc
  DEPS kvd_server_recovery)
