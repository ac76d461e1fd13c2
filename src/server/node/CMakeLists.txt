kvd_part(server node
  SOURCES
    cluster/cluster_version.cc
    cluster/departure.cc
    cluster/epoch_keeper.cc
    cluster/membership_changes.cc
    cluster/own_membership.cc
    cluster/read_replica_role.cc
    cluster/read_replica_support.cc
    cluster/silent_peers.cc
    disk_watch.cc
    failover/failover.cc
    handover/handover.cc
    handover/next_leader.cc
    integrity/corruption_check.cc
    integrity/digest_check.cc
    integrity/digest_recorder.cc
    integrity/fence_guard.cc
    integrity/file_scrub.cc
    integrity/full_comparison.cc
    integrity/hash_queue.cc
    integrity/integrity.cc
    integrity/member_hash.cc
    integrity/scrub_progress.cc
    integrity/state_digest.cc
    lease_forwarder.cc
    lease_keeper.cc
    lease_wire.cc
    log_trimmer.cc
    node.cc
    own_view.cc
    peer_requests.cc
    peers/heartbeat_filter.cc
    peers/leader_calls.cc
    peers/peer_link.cc
    peers/raft_messages.cc
    problems.cc
    repair/repair.cc
    service_state.cc
    snapshot_checks.cc
    snapshot_transfer.cc
    space_guard.cc
    unapplied_auth.cc
    v2_guard.cc
    voter_reports.cc
  DEPS kvd_base kvd_raft kvd_storage kvd_server_auth kvd_server_disk kvd_common_health kvd_server_lease kvd_server_membership kvd_server_recovery kvd_server_replica
    kvd_server_requests kvd_server_watch absl::synchronization absl::function_ref
  PRIVATE_DEPS kvd_common_formats kvd_server_config kvd_wal kvd_storage_image kvd_net kvd_net_peer kvd_proto)
