kvd_part(server node
  SOURCES
    cluster_version.cc
    corruption_check.cc
    digest_check.cc
    digest_recorder.cc
    fence_guard.cc
    file_scrub.cc
    founder_notices.cc
    full_comparison.cc
    hash_queue.cc
    heartbeat_filter.cc
    history_keeper.cc
    join_requests.cc
    leader_calls.cc
    leader_candidacy.cc
    leader_choice.cc
    leader_hold.cc
    leader_message.cc
    leadership.cc
    lease_keeper.cc
    log_trimmer.cc
    member_hash.cc
    membership_changes.cc
    node.cc
    own_membership.cc
    peer_link.cc
    peer_requests.cc
    problems.cc
    raft_messages.cc
    read_replica_role.cc
    read_replica_support.cc
    repair.cc
    scrub_progress.cc
    service_state.cc
    silent_peers.cc
    snapshot_checks.cc
    snapshot_transfer.cc
    space_guard.cc
    state_digest.cc
    v2_guard.cc
  DEPS kvd_base kvd_raft kvd_storage kvd_server_auth kvd_server_disk kvd_server_lease kvd_server_membership kvd_server_replica
    kvd_server_requests kvd_server_watch absl::synchronization absl::function_ref
  PRIVATE_DEPS kvd_server_config kvd_wal kvd_storage_image kvd_net kvd_net_peer kvd_proto)
