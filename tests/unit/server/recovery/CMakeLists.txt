kvd_test(server_recovery_test
  SOURCES failover_record_test.cc split_brain_test.cc recovered_member_test.cc
  DEPS kvd_server_recovery)
