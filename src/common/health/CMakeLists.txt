kvd_part(common health
  SOURCES
    condition.cc
    verdict.cc
  DEPS kvd_base kvd_proto kvd_common_formats
  PRIVATE_DEPS kvd_common_errors absl::strings absl::str_format)
kvd_optimize_less(kvd_common_health)
