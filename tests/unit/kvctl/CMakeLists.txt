# The distribution's gRPC is not built for ThreadSanitizer.
if(NOT KVD_SANITIZE MATCHES "thread")
  kvd_test(kvctl_tests
    SOURCES
      access_test.cc
      command_test.cc
      flag_set_test.cc
      kv_requests_test.cc
      line_diff_test.cc
      line_parser_test.cc
      load_report_test.cc
      migrate_plan_test.cc
      migrate_record_test.cc
      migrate_settings_test.cc
      printer_test.cc
      space_report_test.cc
      stateful_set_test.cc
    DEPS kvctl_lib kvd_proto)
endif()
