kvd_part(server health
  SOURCES
    condition.cc
    verdict.cc
  DEPS kvd_base kvd_proto kvd_server_requests
  PRIVATE_DEPS kvd_server_errors kvd_server_membership absl::strings absl::str_format)
kvd_optimize_less(kvd_server_health)
