kvd_test(server_profiling_test
  SOURCES cpu_profile_test.cc
  DEPS kvd_server_observability)
