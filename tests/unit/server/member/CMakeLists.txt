kvd_test(server_member_test
  SOURCES descriptors_test.cc member_server_test.cc memory_shares_test.cc memory_watch_test.cc
  DEPS kvd_server_archive kvd_server_disk kvd_server_member kvd_server_membership kvd_server_recovery
    kvd_server_requests kvd_net_startup kvd_net_tls kvd_proto
  LABELS unit members)
add_subdirectory(compaction)
