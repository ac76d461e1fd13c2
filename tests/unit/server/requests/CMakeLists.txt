kvd_test(server_requests_test
  SOURCES canonical_request_test.cc kv_requests_test.cc log_entry_test.cc txn_codec_test.cc
  DEPS kvd_server_requests kvd_storage kvd_proto)
