# Replays an archive, for kvutl and the simulation. Its headers are included as "recovery/x.h".
add_library(kvd_recovery STATIC member_state.cc recovery.cc)
target_include_directories(kvd_recovery PUBLIC ${kvd_SOURCE_DIR}/tools)
target_link_libraries(kvd_recovery
  PUBLIC kvd_server_restore kvd_server_replica kvd_server_archive kvd_server_disk absl::statusor
  PRIVATE kvd_warnings kvd_base kvd_raft kvd_storage kvd_storage_image kvd_server_auth kvd_server_lease kvd_server_membership
    kvd_server_replica absl::synchronization)
kvd_compile_together(kvd_recovery proto)
