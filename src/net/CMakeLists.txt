kvd_module(net
  SOURCES
    body_stream.cc
    connection.cc
    connection_memory.cc
    front_door.cc
    grpc_wire.cc
    http1_session.cc
    http2_limits.cc
    http2_response.cc
    http2_session.cc
    http2_stream.cc
    http_responder.cc
    idle_frame_filter.cc
    io_threads.cc
    listen.cc
    method_stats.cc
    method_table.cc
    out_buffer.cc
    port_reservation.cc
    request_headers.cc
    router.cc
    timer_wheel.cc
    tls_transport.cc
    transport.cc
    websocket.cc
  DEPS kvd_base kvd_net_http kvd_net_tls absl::any_invocable absl::flat_hash_map absl::flat_hash_set absl::statusor
  PRIVATE_DEPS kvd_asio kvd_net_dns absl::strings PkgConfig::NGHTTP2 ZLIB::ZLIB)

foreach(part client dns http peer startup tls)
  add_subdirectory(${part})
endforeach()

# Beast's templates take long to optimise, and this file only copies bytes.
set_source_files_properties(websocket.cc PROPERTIES SKIP_UNITY_BUILD_INCLUSION ON
  COMPILE_OPTIONS "$<$<CONFIG:Release>:-O1;-g0;$<$<CXX_COMPILER_ID:Clang>:-mllvm;-inline-threshold=25>>")
