# Connections of kvctl and of libkvd's client, with the gRPC library. The program kvd does not link it.
kvd_part(client channel
  SOURCES
    addresses.cc
    connector.cc
    credentials.cc
    diagnosis.cc
    endpoint.cc
    probe_connection.cc
    process_settings.cc
    tls_setup.cc
  DEPS kvd_net_client absl::status absl::statusor absl::time
  PRIVATE_DEPS kvd_base kvd_net_dns kvd_net_tls gRPC::grpc++ absl::strings absl::str_format absl::synchronization OpenSSL::SSL
    OpenSSL::Crypto)
kvd_optimize_less(kvd_client_channel)
