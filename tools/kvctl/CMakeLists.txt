# The client. Everything but main is a library, so that tests reach it; its headers are included by their names.
add_library(kvctl_lib STATIC
  client.cc
  command.cc
  commands/access.cc
  commands/alarm_commands.cc
  commands/auth_commands.cc
  commands/backup_commands.cc
  commands/backup_source.cc
  commands/check_commands.cc
  commands/completion_command.cc
  commands/downgrade_commands.cc
  commands/endpoint_commands.cc
  commands/endpoint_health.cc
  commands/interval_words.cc
  commands/kv_commands.cc
  commands/kv_requests.cc
  commands/lasting_command.cc
  commands/lease_commands.cc
  commands/limit_commands.cc
  commands/limit_flags.cc
  commands/limit_store.cc
  commands/line_parser.cc
  commands/lock_commands.cc
  commands/member_archive.cc
  commands/mirror_command.cc
  commands/offline_commands.cc
  commands/old_commands.cc
  commands/quorum_check.cc
  commands/role_commands.cc
  commands/snapshot_commands.cc
  commands/txn_command.cc
  commands/user_commands.cc
  commands/version_command.cc
  commands/watch_command.cc
  connection_options.cc
  guarded_command.cc
  hints.cc
  kubernetes/replace.cc
  manual.cc
  members/data_renaming.cc
  members/failover_command.cc
  members/leader_commands.cc
  members/learner.cc
  members/leave_command.cc
  members/member_changes.cc
  members/member_commands.cc
  members/member_epoch.cc
  members/member_names.cc
  members/member_role.cc
  members/member_walks.cc
  members/obstacle.cc
  members/repair_commands.cc
  members/stateful_set.cc
  migrate/migrate_command.cc
  migrate/migrate_lock.cc
  migrate/migrate_observer.cc
  migrate/migrate_plan.cc
  migrate/migrate_record.cc
  migrate/migrate_settings.cc
  migrate/migrate_v2.cc
  options.cc
  output/fields_printer.cc
  output/go_json.cc
  output/json_printer.cc
  output/other_printers.cc
  output/printer.cc
  output/simple_printer.cc
  password_prompt.cc
  process.cc
  srv_lookup.cc
  status/cluster_facts.cc
  status/cluster_report.cc
  status/file_facts.cc
  status/leader_facts.cc
  status/load_report.cc
  status/member_page.cc
  status/space_report.cc
  status/status_command.cc
  status/support_bundle_command.cc
  status/tenant_problems.cc
  status/top_command.cc
  tenant/tenant_add_command.cc
  tenant/tenant_cost.cc
  tenant/tenant_list_command.cc
  tenant/tenant_remove_command.cc
  tenant/tenants.cc
  undo/change_filter.cc
  undo/dependents.cc
  undo/live_objects.cc
  undo/object_rules.cc
  undo/settle.cc
  status/usage_command.cc)
# Readable values, `history` and `undo`.
target_sources(kvctl_lib PRIVATE
  kubernetes/keys.cc
  kubernetes/managers.cc
  kubernetes/roots.cc
  undo/archive_source.cc
  undo/change_summary.cc
  undo/deletion.cc
  undo/deletion_series.cc
  undo/exact_plan.cc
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
  undo/volume_guard.cc
  undo/way_back.cc
  output/yaml_printer.cc)
target_link_libraries(kvctl_lib PRIVATE kvd_server_disk kvd_common_formats kvd_server_recovery kvd_storage)
target_include_directories(kvctl_lib PUBLIC ${CMAKE_CURRENT_SOURCE_DIR})
target_compile_definitions(kvctl_lib PRIVATE KVD_VERSION="${PROJECT_VERSION}")
target_link_libraries(kvctl_lib
  PUBLIC kvd_client kvd_cli kvd_common_health kvd_common_kubernetes kvd_proto absl::status absl::statusor absl::strings absl::time absl::synchronization
  PRIVATE kvd_warnings kvd_base kvd_net_dns kvd_net_startup kvd_net_tls kvd_server_config kvd_common_errors kvd_server_membership
          kvd_storage_image absl::str_format Threads::Threads)
kvd_compile_together(kvctl_lib proto)
kvd_optimize_less(kvctl_lib)

add_executable(kvctl main.cc)
target_link_libraries(kvctl PRIVATE kvd_warnings kvctl_lib)
kvd_precompiled(proto kvctl)
kvd_program(kvctl)
kvd_start_quickly(kvctl)
