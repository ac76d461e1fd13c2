# The offline tool. Everything but main is a library, so that tests reach it; its headers are included by their names.
add_library(kvutl_lib STATIC
  archive_verify.cc
  backup_hash.cc
  ca_rotation.cc
  cluster_commands.cc
  cluster_seed.cc
  command.cc
  directory_commands.cc
  etcd_defrag.cc
  etcd_export.cc
  export_version.cc
  hashkv_command.cc
  manual.cc
  member_defrag.cc
  new_member.cc
  offline_member.cc
  print_facts.cc
  restore_commands.cc
  restored_cluster.cc
  salvage_command.cc
  salvage_replay.cc
  snapshot_commands.cc
  take_back_command.cc
  version_command.cc)
target_include_directories(kvutl_lib PUBLIC ${CMAKE_CURRENT_SOURCE_DIR})
target_link_libraries(kvutl_lib
  PUBLIC kvd_cli kvd_server_recovery absl::status absl::statusor absl::strings absl::time
  PRIVATE kvd_warnings kvd_base kvd_proto kvd_raft kvd_wal kvd_server_bootstrap kvd_server_config kvd_server_disk kvd_server_membership kvd_storage
    kvd_net_startup kvd_net_tls kvd_server_requests kvd_storage_image)
kvd_compile_together(kvutl_lib proto)
kvd_optimize_less(kvutl_lib)

add_executable(kvutl main.cc)
target_link_libraries(kvutl PRIVATE kvd_warnings kvutl_lib kvd_base kvd_allocator)
kvd_precompiled(std kvutl)
kvd_program(kvutl)
kvd_start_quickly(kvutl)
