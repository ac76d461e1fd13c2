kvd_test(wal_test
  SOURCES
    no_fsync_test.cc
    prepared_blocks_test.cc
    record_test.cc
    segment_writer_test.cc
    short_log_test.cc
    verify_test.cc
    entry_index_test.cc wal_close_test.cc
    wal_crash_test.cc
    wal_damage_test.cc
    wal_full_disk_test.cc
    wal_test.cc
  DEPS kvd_wal)

# Reads the log of a real etcd; skips where there is none.
kvd_test(wal_etcd_test
  SOURCES wal_etcd_test.cc
  DEPS kvd_wal kvd_test_etcd
  LABELS unit conformance)
