# The client. Everything but main is a library, so that tests reach it; its headers are included by their names.
add_library(kvctl_lib STATIC
  access.cc
  alarm_commands.cc
  auth_commands.cc
  backup_commands.cc
  backup_source.cc
  check_commands.cc
  client.cc
  cluster_facts.cc
  cluster_report.cc
  command.cc
  completion_command.cc
  connection_options.cc
  data_aside.cc
  downgrade_commands.cc
  endpoint_commands.cc
  etcd_starts.cc
  fields_printer.cc
  go_json.cc
  hints.cc
  interval_words.cc
  json_printer.cc
  kv_commands.cc
  kv_requests.cc
  leader_commands.cc
  leader_facts.cc
  learner.cc
  leave_command.cc
  lease_commands.cc
  lease_session.cc
  limit_commands.cc
  line_parser.cc
  load_report.cc
  lock_commands.cc
  manual.cc
  member_changes.cc
  member_commands.cc
  member_history.cc
  member_names.cc
  member_page.cc
  member_role.cc
  member_walks.cc
  migrate_command.cc
  migrate_lock.cc
  migrate_observer.cc
  migrate_plan.cc
  migrate_record.cc
  migrate_settings.cc
  migrate_v2.cc
  mirror_command.cc
  old_commands.cc
  options.cc
  other_printers.cc
  password_prompt.cc
  printer.cc
  quorum_check.cc
  repair_commands.cc
  role_commands.cc
  simple_printer.cc
  snapshot_commands.cc
  space_report.cc
  srv_lookup.cc
  stateful_set.cc
  status_command.cc
  support_bundle_command.cc
  top_command.cc
  txn_command.cc
  usage_command.cc
  user_commands.cc
  version_command.cc
  watch_command.cc
  watch_stream.cc)
# Readable values, `history` and `undo`.
target_sources(kvctl_lib PRIVATE
  kubernetes/exact_json.cc
  kubernetes/keys.cc
  kubernetes/object.cc
  tree.cc
  undo/archive_source.cc
  undo/deletion.cc
  undo/deletion_series.cc
  undo/file_source.cc
  undo/history_command.cc
  undo/journal.cc
  undo/kubernetes_plan.cc
  undo/line_diff.cc
  undo/live_cluster.cc
  undo/live_source.cc
  undo/plan.cc
  undo/plan_report.cc
  undo/plan_writer.cc
  undo/scratch.cc
  undo/selection.cc
  undo/source_flags.cc
  undo/undo_command.cc
  yaml_printer.cc)
target_link_libraries(kvctl_lib PRIVATE kvd_recovery kvd_server_replica kvd_storage)
target_include_directories(kvctl_lib PUBLIC ${CMAKE_CURRENT_SOURCE_DIR})
target_compile_definitions(kvctl_lib PRIVATE KVD_VERSION="${PROJECT_VERSION}")
target_link_libraries(kvctl_lib
  PUBLIC kvd_channel kvd_cli kvd_proto kvd_proto_grpc absl::status absl::statusor absl::strings absl::time absl::synchronization
  PRIVATE kvd_warnings kvd_base kvd_net_dns kvd_net_startup kvd_net_tls kvd_server_config kvd_server_errors kvd_server_membership
          kvd_storage_image absl::str_format Threads::Threads)
kvd_compile_together(kvctl_lib grpc)
kvd_optimize_less(kvctl_lib)

add_executable(kvctl main.cc)
target_link_libraries(kvctl PRIVATE kvd_warnings kvctl_lib)
kvd_precompiled(grpc kvctl)
kvd_program(kvctl)
