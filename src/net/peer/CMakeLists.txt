kvd_part(net peer
  SOURCES
    address_check.cc
    append_stats.cc
    handshake_probe.cc
    message_codec.cc
    peer.cc
    peer_core.cc
    peer_session.cc
    peer_transport.cc
    snapshot_receiver.cc
    snapshot_upload.cc
    stream_reader.cc
    stream_writer.cc
  DEPS kvd_base kvd_net_client kvd_net_http absl::any_invocable absl::status absl::statusor
  PRIVATE_DEPS kvd_net kvd_net_tls kvd_asio kvd_proto absl::strings absl::time)
