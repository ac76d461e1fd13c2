kvd_part(server membership
  SOURCES
    aside/old_data.cc
    aside/set_aside.cc
    aside/shell_commands.cc
    cluster.cc
    history.cc
    json.cc
    founders.cc
    member.cc
    read_replicas.cc
    second_voter.cc
    v2_store.cc
    version.cc
  DEPS kvd_common_errors kvd_common_formats absl::status absl::statusor absl::strings absl::span absl::synchronization
  PRIVATE_DEPS kvd_base OpenSSL::Crypto)
set_source_files_properties(version.cc PROPERTIES COMPILE_DEFINITIONS "KVD_VERSION=\"${PROJECT_VERSION}\"")
kvd_optimize_less(kvd_server_membership)
