kvd_part(server restore
  SOURCES
    file_owner.cc
    former_directories.cc
    repeated_revisions.cc
    restored_member.cc
    staged_directory.cc
  DEPS kvd_base kvd_server_archive kvd_server_config kvd_server_disk absl::status absl::statusor
  PRIVATE_DEPS kvd_proto kvd_server_auth kvd_server_lease kvd_server_requests
    kvd_server_bootstrap kvd_server_membership kvd_storage kvd_storage_image kvd_wal absl::strings)
kvd_optimize_less(kvd_server_restore)
