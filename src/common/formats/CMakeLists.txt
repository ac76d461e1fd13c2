kvd_part(common formats
  SOURCES
    parse_request.cc
    write_limit.cc
  DEPS kvd_base absl::strings
  PRIVATE_DEPS kvd_proto)
