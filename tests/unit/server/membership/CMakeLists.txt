kvd_test(server_membership_test
  SOURCES cluster_test.cc epoch_test.cc member_test.cc renames_test.cc v2_store_test.cc version_test.cc
  DEPS kvd_server_membership kvd_base)
