kvd_test(kvutl_tests
  SOURCES command_test.cc
  DEPS kvutl_lib kvd_base kvd_server_disk kvd_server_lease kvd_server_membership kvd_server_replica kvd_storage kvd_storage_image kvd_wal)
