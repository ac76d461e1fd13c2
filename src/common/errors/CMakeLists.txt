kvd_part(common errors
  SOURCES
    error.cc
  DEPS kvd_base absl::status kvd_storage
  PRIVATE_DEPS absl::strings)
