kvd_part(server recovery
  SOURCES
    failover_record.cc
    split_brain.cc
    member_state.cc
    new_directory.cc
    ancestry.cc
    quorum_search.cc
    archive_replay.cc
    restore.cc
    stopped_member.cc
    succession.cc
    recovered_member.cc
  DEPS kvd_base kvd_proto kvd_server_archive kvd_server_bootstrap kvd_server_config kvd_server_disk kvd_server_replica
    kvd_server_restore absl::statusor
  PRIVATE_DEPS kvd_raft kvd_storage kvd_storage_image kvd_server_auth kvd_server_lease kvd_server_membership kvd_wal
    absl::synchronization)
