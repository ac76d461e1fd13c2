kvd_test(common_health_test
  SOURCES condition_test.cc verdict_test.cc
  DEPS kvd_common_health)
