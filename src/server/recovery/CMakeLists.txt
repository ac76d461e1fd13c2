kvd_part(server recovery
  SOURCES
    failover_record.cc
    meeting.cc
    member_state.cc
    new_directory.cc
    past.cc
    quorum_search.cc
    recovery.cc
    restoration.cc
    stopped_member.cc
    succession.cc
    successor.cc
  DEPS kvd_base kvd_proto kvd_server_archive kvd_server_bootstrap kvd_server_config kvd_server_disk kvd_server_replica
    kvd_server_restore absl::statusor
  PRIVATE_DEPS kvd_raft kvd_storage kvd_storage_image kvd_server_auth kvd_server_lease kvd_server_membership kvd_wal
    absl::synchronization)
