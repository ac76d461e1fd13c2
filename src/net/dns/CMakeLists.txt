kvd_part(net dns
  SOURCES dns_client.cc host_lookup.cc system_files.cc
  DEPS kvd_base absl::status absl::statusor
  PRIVATE_DEPS absl::strings PkgConfig::CARES Threads::Threads)
kvd_optimize_less(kvd_net_dns)
