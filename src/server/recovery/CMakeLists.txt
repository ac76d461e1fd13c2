kvd_part(server recovery
  SOURCES
    member_state.cc
    recorded_hashes.cc
    recovery.cc
  DEPS kvd_server_archive kvd_server_disk absl::statusor
  PRIVATE_DEPS kvd_base kvd_raft kvd_storage kvd_storage_image kvd_server_auth kvd_server_lease kvd_server_membership
    kvd_server_replica absl::synchronization)
