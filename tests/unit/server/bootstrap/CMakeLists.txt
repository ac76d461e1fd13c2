kvd_test(server_bootstrap_test
  SOURCES bootstrap_test.cc cluster_wait_test.cc discovery_test.cc discovery_wire_test.cc environment_test.cc
  DEPS kvd_server_bootstrap kvd_base kvd_net kvd_net_startup kvd_proto)
