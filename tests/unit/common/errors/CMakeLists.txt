kvd_test(common_errors_test
  SOURCES error_test.cc
  DEPS kvd_common_errors)
