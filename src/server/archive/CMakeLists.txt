add_subdirectory(s3)

kvd_part(server archive
  SOURCES
    archiver.cc
    catalogue.cc
    chain_watch.cc
    encryption.cc
    file_target.cc
    files.cc
    format.cc
    epochs.cc
    mark_queue.cc
    recorded_hashes.cc
    retention.cc
    scrubber.cc
    sealed_target.cc
    segment_writer.cc
    target.cc
  DEPS kvd_base kvd_raft kvd_net_http kvd_server_config absl::status absl::statusor absl::function_ref
  PRIVATE_DEPS kvd_server_archive_s3 kvd_server_requests kvd_storage kvd_storage_image
    absl::strings absl::str_format absl::time OpenSSL::Crypto)
