kvd_test(server_archive_s3_test
  SOURCES s3_settings_test.cc s3_transfer_test.cc
  DEPS kvd_server_archive kvd_server_archive_s3 absl::strings)
