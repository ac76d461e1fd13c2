kvd_test(server_compaction_auto_compactor_test
  SOURCES auto_compactor_test.cc
  DEPS kvd_server_member kvd_common_errors)
kvd_test(server_compaction_automatic_compaction_test
  SOURCES automatic_compaction_test.cc
  DEPS kvd_server_member kvd_server_gate kvd_sim
  LABELS unit sim)
