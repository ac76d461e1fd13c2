kvd_test(net_peer_test
  SOURCES
    direct_send_test.cc
    message_codec_test.cc
    peer_port_test.cc
    peer_tls_test.cc
    peer_transport_test.cc
    snapshot_transfer_test.cc
    test_peers.cc
  DEPS kvd_net_test_certificates kvd_net_tls kvd_net_peer kvd_net kvd_base kvd_proto kvd_asio absl::strings
  LABELS unit threads)

# Against a real etcd, where one is installed.
kvd_test(net_peer_etcd_test
  SOURCES etcd_interop_test.cc test_peers.cc
  DEPS kvd_net_peer kvd_net kvd_base kvd_proto kvd_asio absl::strings
  LABELS conformance)
