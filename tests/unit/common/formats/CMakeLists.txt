kvd_test(common_formats_test
  SOURCES parse_request_test.cc
  DEPS kvd_common_formats kvd_proto)
