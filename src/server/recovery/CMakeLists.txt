kvd_part(server recovery
  SOURCES
    ancestry.cc
    awaited_voters.cc
    failover/forced_alarms.cc
    failover/promotion.cc
    failover/rejoin.cc
    failover/stopped_member.cc
    failover_record.cc
    founding_check.cc
    quorum_search.cc
    recovered_member.cc
    replay/archive_replay.cc
    replay/member_state.cc
    replay/recovery_plan.cc
    replay/restored_revision.cc
    restore/file_owner.cc
    restore/former_directories.cc
    restore/new_directory.cc
    restore/repeated_revisions.cc
    restore/restore.cc
    restore/restored_member.cc
    restore/staged_directory.cc
    split_brain.cc
    succession.cc
  DEPS kvd_base kvd_proto kvd_server_archive kvd_server_bootstrap kvd_server_config kvd_server_disk kvd_server_replica
    absl::status absl::statusor
  PRIVATE_DEPS kvd_raft kvd_storage kvd_storage_image kvd_server_auth kvd_server_lease kvd_server_membership
    kvd_server_requests kvd_wal absl::strings absl::synchronization)
kvd_optimize_less(kvd_server_recovery)
