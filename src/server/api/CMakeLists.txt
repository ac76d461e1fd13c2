kvd_part(server api
  SOURCES
    auth_service.cc
    call_helpers.cc
    call_wait.cc
    cluster_service.cc
    downgrade.cc
    election_service.cc
    handlers.cc
    health_service.cc
    kv_service.cc
    leader_guard.cc
    lease_service.cc
    lock_queue.cc
    lock_service.cc
    logins.cc
    maintenance_service.cc
    range_response.cc
    recipe.cc
    services.cc
    snapshot_stream.cc
    usage_service.cc
    watch_service.cc
    out_of_service.cc
  DEPS kvd_server_gate kvd_net kvd_proto
  PRIVATE_DEPS kvd_storage kvd_server_observability kvd_server_config absl::strings)
