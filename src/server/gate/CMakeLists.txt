kvd_part(server gate
  SOURCES
    client_versions.cc
    cluster_gate.cc
    gate.cc
    key_gate.cc
    lease_gate.cc
    local_client.cc
    local_token.cc
    maintenance_gate.cc
  DEPS kvd_base kvd_proto kvd_storage kvd_server_auth kvd_server_disk kvd_common_errors kvd_server_lease kvd_server_membership
    kvd_server_requests kvd_server_watch absl::any_invocable
  PRIVATE_DEPS kvd_net kvd_wal kvd_server_features kvd_server_node kvd_server_replica)
