kvd_test(server_config_test
  SOURCES config_file_test.cc parse_test.cc protection_test.cc sd_notify_test.cc url_test.cc
  DEPS kvd_server_config)
