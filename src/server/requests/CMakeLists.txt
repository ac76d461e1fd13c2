kvd_part(server requests
  SOURCES
    canonical_request.cc
    kv_requests.cc
    log_entry.cc
    methods.cc
    request_durations.cc
    request_view.cc
    txn_codec.cc
    wire_codec.cc
  DEPS kvd_base kvd_server_auth kvd_common_errors kvd_common_formats kvd_storage absl::any_invocable absl::function_ref
  PRIVATE_DEPS kvd_proto kvd_server_lease absl::strings)
