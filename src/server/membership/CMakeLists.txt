kvd_part(server membership
  SOURCES
    renamed_data/old_data.cc
    renamed_data/renames.cc
    renamed_data/shell_commands.cc
    cluster.cc
    epoch.cc
    json.cc
    initial_members.cc
    member_entry.cc
    read_replicas.cc
    second_voter.cc
    v2_store.cc
    version.cc
  DEPS kvd_common_errors kvd_common_formats absl::status absl::statusor absl::strings absl::span absl::synchronization
  PRIVATE_DEPS kvd_base OpenSSL::Crypto)
set_source_files_properties(version.cc PROPERTIES COMPILE_DEFINITIONS "KVD_VERSION=\"${PROJECT_VERSION}\"")
kvd_optimize_less(kvd_server_membership)
