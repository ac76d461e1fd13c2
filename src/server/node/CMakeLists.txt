kvd_part(server node
  SOURCES
    cluster/cluster_version.cc
    cluster/failover.cc
    cluster/founder_notices.cc
    cluster/history_keeper.cc
    cluster/join_requests.cc
    cluster/membership_changes.cc
    cluster/own_membership.cc
    cluster/read_replica_role.cc
    cluster/read_replica_support.cc
    cluster/silent_peers.cc
    integrity/corruption_check.cc
    integrity/digest_check.cc
    integrity/digest_recorder.cc
    integrity/fence_guard.cc
    integrity/file_scrub.cc
    integrity/full_comparison.cc
    integrity/hash_queue.cc
    integrity/integrity.cc
    integrity/member_hash.cc
    integrity/repair.cc
    integrity/scrub_progress.cc
    integrity/state_digest.cc
    leadership/leader_candidacy.cc
    leadership/leader_choice.cc
    leadership/leader_hold.cc
    leadership/leader_message.cc
    leadership/leadership.cc
    disk_watch.cc
    lease_keeper.cc
    log_trimmer.cc
    node.cc
    peer_requests.cc
    peers/heartbeat_filter.cc
    peers/leader_calls.cc
    peers/peer_link.cc
    peers/raft_messages.cc
    problems.cc
    service_state.cc
    snapshot_checks.cc
    snapshot_transfer.cc
    space_guard.cc
    v2_guard.cc
  DEPS kvd_base kvd_raft kvd_storage kvd_server_auth kvd_server_disk kvd_server_lease kvd_server_membership kvd_server_replica
    kvd_server_requests kvd_server_watch absl::synchronization absl::function_ref
  PRIVATE_DEPS kvd_server_config kvd_wal kvd_storage_image kvd_net kvd_net_peer kvd_proto)
