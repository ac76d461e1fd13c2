kvd_part(server limits
  SOURCES
    limit_keys.cc
    write_limits.cc
  DEPS kvd_base kvd_storage kvd_server_auth kvd_server_errors kvd_server_requests
  PRIVATE_DEPS kvd_proto)
