kvd_test(server_tracing_test
  SOURCES span_test.cc
  DEPS kvd_server_observability)
