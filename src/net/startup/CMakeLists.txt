kvd_part(net startup
  SOURCES
    blocking_loop.cc
    grpc_connection.cc
    grpc_session.cc
  DEPS kvd_base kvd_net_client absl::any_invocable absl::status absl::statusor
  PRIVATE_DEPS kvd_net kvd_net_http kvd_asio absl::strings PkgConfig::NGHTTP2)
kvd_optimize_less(kvd_net_startup)
