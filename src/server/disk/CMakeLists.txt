kvd_part(server disk
  SOURCES
    backup_reader.cc
    conf_state_codec.cc
    data_version.cc
    database_import.cc
    databases.cc
    etcd_directory.cc
    etcd_members.cc
    force_new_cluster.cc
    epoch_state.cc
    incoming_files.cc
    inspection.cc
    log_membership.cc
    log_records.cc
    log_start.cc
    lost_log_marker.cc
    member_disk.cc
    new_files.cc
    outgoing_files.cc
    received_snapshots.cc
    repair_record.cc
    snapshot_file.cc
    snapshot_files.cc
    snapshot_image.cc
    snapshot_images.cc
    snapshot_membership.cc
    snapshot_records.cc
    v2_keys.cc
  DEPS kvd_base kvd_raft kvd_storage kvd_wal kvd_server_membership absl::status absl::statusor
    absl::function_ref absl::synchronization
  PRIVATE_DEPS kvd_storage_image kvd_server_auth kvd_server_lease kvd_server_requests kvd_proto absl::strings)
kvd_optimize_less(kvd_server_disk)
