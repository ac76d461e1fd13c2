kvd_test(server_metrics_test
  SOURCES metrics_test.cc
  DEPS kvd_server_observability)
