# libkvd: kvd as a library. Nothing but the names in include/kvd is visible from outside.
kvd_include_link(embed)
add_library(kvd_embed SHARED c/c.cc
  cluster_steps.cc
  fork_guard.cc
  local_transport.cc
  log.cc
  member.cc
  member_config.cc
  member_events.cc
  member_loop.cc
  member_recovery.cc
  member_sockets.cc
  member_transport.cc
  process_exit.cc
  shared_history.cc
  shared_options.cc
  temporary_directory.cc
  write_thread.cc)
kvd_compile_together(kvd_embed hidden)
target_sources(kvd_embed PRIVATE c/c_admin.cc c/c_arguments.cc c/c_call.cc c/c_client.cc c/c_member.cc c/c_response.cc
  socket_line.cc socket_transport.cc)
add_library(kvd::kvd ALIAS kvd_embed)
set_target_properties(kvd_embed PROPERTIES OUTPUT_NAME kvd EXPORT_NAME kvd
  CXX_VISIBILITY_PRESET hidden KVD_ROCKSDB_SHARED ON)
target_compile_features(kvd_embed INTERFACE cxx_std_20)
target_include_directories(kvd_embed
  PUBLIC $<BUILD_INTERFACE:${kvd_SOURCE_DIR}/include> $<INSTALL_INTERFACE:include>
  PRIVATE ${kvd_BINARY_DIR}/modules/embed)
# The loader searches some 70 libraries for each symbol, in this order. These define most symbols, and save it a third of its time.
target_link_libraries(kvd_embed PRIVATE ${KVD_ROCKSDB_LIBRARY} stdc++ protobuf::libprotobuf gRPC::grpc)
target_link_libraries(kvd_embed PRIVATE kvd_warnings kvd_base kvd_client kvd_net kvd_net_startup kvd_proto kvd_server_bootstrap
  kvd_server_config kvd_server_disk kvd_server_member kvd_server_recovery kvd_server_start kvd_storage kvd_storage_image kvd_wal
  Boost::headers gRPC::grpc++ absl::cleanup absl::status absl::statusor absl::synchronization OpenSSL::Crypto)
# Name lookups and starts run on detached threads, so the library stays loaded after dlclose.
target_link_options(kvd_embed PRIVATE -Wl,--exclude-libs,ALL -Wl,-z,nodelete)
target_link_options(kvd_embed PRIVATE "LINKER:--version-script=${CMAKE_CURRENT_SOURCE_DIR}/libkvd.map")
set_property(TARGET kvd_embed APPEND PROPERTY LINK_DEPENDS ${CMAKE_CURRENT_SOURCE_DIR}/libkvd.map)
