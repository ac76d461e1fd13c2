kvd_test(server_recovery_test
  SOURCES failover_record_test.cc quorum_search_test.cc split_brain_test.cc recovered_member_test.cc
    staged_directory_test.cc
  DEPS kvd_server_recovery kvd_wal)
