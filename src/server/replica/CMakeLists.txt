kvd_part(server replica
  SOURCES
    absent_voter.cc
    alarms.cc
    applier.cc
    fence.cc
    log_writer.cc
    permission.cc
    raft_driver.cc
    read_rounds.cc
    replay_check.cc
    replica.cc
    state_machine.cc
    stored_log.cc
  DEPS kvd_base kvd_raft kvd_storage kvd_server_auth kvd_common_errors kvd_server_membership kvd_server_requests
    absl::synchronization absl::flat_hash_map absl::any_invocable
  PRIVATE_DEPS kvd_server_disk kvd_server_lease kvd_wal kvd_proto absl::flat_hash_set absl::strings
    absl::time)
