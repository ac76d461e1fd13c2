add_subdirectory(s3)

kvd_part(server archive
  SOURCES
    archiver.cc
    catalogue.cc
    file_target.cc
    format.cc
    recovery_plan.cc
    sealed_target.cc
    target.cc
  DEPS kvd_base kvd_raft kvd_net_http kvd_server_config absl::status absl::statusor absl::function_ref
  PRIVATE_DEPS kvd_server_archive_s3 absl::strings absl::str_format absl::time OpenSSL::Crypto)
