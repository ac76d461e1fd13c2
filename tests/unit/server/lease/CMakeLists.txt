kvd_test(server_lease_test
  SOURCES lease_entry_test.cc lease_record_test.cc lessor_test.cc pause_test.cc
  DEPS kvd_server_lease kvd_storage kvd_base kvd_proto
  LABELS unit threads)
