kvd_part(server features
  SOURCES
    archive_writer/archive_handover.cc
    archive_writer/backup_writer.cc
    joining/initial_member_notices.cc
    joining/join_requests.cc
    limits/branch_path.cc
    limits/limit_account.cc
    limits/limit_keys.cc
    limits/limit_table.cc
    limits/space_rule.cc
    limits/waiting_writes.cc
    limits/write_limits.cc
    limits/write_rate.cc
    node_with_features.cc
    preferred_leader/leader_candidacy.cc
    preferred_leader/leader_choice.cc
    preferred_leader/leader_hold.cc
    preferred_leader/leader_message.cc
    preferred_leader/preferred_leader.cc
    shared_settings/shared_settings.cc
  DEPS kvd_common_formats kvd_proto kvd_server_archive kvd_server_config kvd_server_node absl::flat_hash_map
  PRIVATE_DEPS kvd_common_kubernetes kvd_wal absl::strings absl::time)
