kvd_part(server member
  SOURCES
    certificate_watch.cc
    cgroup.cc
    client_dismissal.cc
    client_ports.cc
    compaction/auto_compactor.cc
    compaction/automatic_compaction.cc
    compaction/revision_times.cc
    compaction_facts.cc
    descriptors.cc
    figure_relay.cc
    last_reclaim.cc
    lease_ends.cc
    limits_relay.cc
    member_server.cc
    member_threads.cc
    memory_shares.cc
    memory_watch.cc
    part_options.cc
    run_member.cc
    thread_delays.cc
  DEPS kvd_base kvd_server_config
  PRIVATE_DEPS kvd_server_recovery kvd_server_start kvd_net kvd_net_peer kvd_net_startup kvd_proto kvd_storage kvd_wal kvd_server_api kvd_server_archive kvd_server_observability
    kvd_server_auth kvd_server_disk kvd_server_lease kvd_server_replica kvd_server_requests
    kvd_server_bootstrap kvd_server_features kvd_server_gate kvd_server_http kvd_server_membership
    kvd_server_node absl::time)
kvd_optimize_less(kvd_server_member)
