kvd_part(net client
  SOURCES
    dial.cc
    http_client.cc
    name_lookup.cc
    proxy.cc
    socket.cc
  DEPS kvd_base kvd_net kvd_net_http kvd_net_tls absl::any_invocable absl::status absl::statusor
  PRIVATE_DEPS kvd_asio absl::strings)
