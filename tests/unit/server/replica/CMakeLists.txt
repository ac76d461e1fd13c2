kvd_test(server_replica_applied_waiters_test
  SOURCES applied_waiters_test.cc
  DEPS kvd_server_replica)
kvd_test(server_replica_applier_test
  SOURCES applier_test.cc
  DEPS kvd_server_replica kvd_server_disk kvd_server_lease kvd_proto)
kvd_test(server_replica_inbox_test
  SOURCES inbox_test.cc
  DEPS kvd_server_replica
  LABELS unit threads)
kvd_test(server_replica_log_writer_test
  SOURCES log_writer_test.cc
  DEPS kvd_server_replica kvd_wal)
kvd_test(server_replica_permission_test
  SOURCES permission_test.cc
  DEPS kvd_server_replica kvd_server_lease kvd_proto)
kvd_test(server_replica_raft_driver_test
  SOURCES raft_driver_test.cc read_rounds_test.cc
  DEPS kvd_server_replica kvd_wal)
kvd_test(server_replica_threads_test
  SOURCES threads_test.cc
  DEPS kvd_server_replica kvd_server_lease kvd_wal kvd_proto
  LABELS unit threads)
