kvd_test(server_archive_test
  SOURCES archiver_test.cc archiver_faults_test.cc catalogue_test.cc encryption_test.cc format_test.cc epochs_test.cc
    sealed_target_test.cc
  DEPS kvd_server_archive kvd_server_recovery kvd_server_requests kvd_storage_image)

add_subdirectory(s3)
