# The client of libkvd and kvctl. Its objects go into both, because libkvd exports nothing from static libraries.
add_subdirectory(channel)
add_library(kvd_client OBJECT
  activity.cc
  admin.cc
  backup_file.cc
  call_executor.cc
  claim.cc
  client.cc
  codec.cc
  connection.cc
  dialer.cc
  follower.cc
  keys.cc
  lease_keeper.cc
  leases.cc
  login.cc
  messages.cc
  mirror.cc
  observer.cc
  prefix_transport.cc
  program_signals.cc
  remote_transport.cc
  snapshot.cc
  transact.cc
  transport.cc
  values.cc
  waits.cc
  watch_stream.cc
  watcher.cc
  worker.cc)
kvd_compile_together(kvd_client hidden)
set_target_properties(kvd_client PROPERTIES CXX_VISIBILITY_PRESET hidden)
target_include_directories(kvd_client PUBLIC ${kvd_SOURCE_DIR}/include)
target_link_libraries(kvd_client
  PUBLIC kvd_base kvd_client_channel kvd_proto kvd_common_errors kvd_common_formats gRPC::grpc++ absl::synchronization
  PRIVATE kvd_warnings kvd_storage_image absl::cleanup)
