kvd_part(server bootstrap
  SOURCES
    announcement.cc
    bootstrap.cc
    cluster_search.cc
    cluster_wait.cc
    data_dir.cc
    discovery.cc
    discovery_v2.cc
    discovery_v3.cc
    environment.cc
    founding_record.cc
    founding_rules.cc
    member_network.cc
    member_tls.cc
    own_urls.cc
    recovery_advice.cc
    replica_start.cc
    srv_cluster.cc
    url_matcher.cc
  DEPS kvd_server_config kvd_server_membership kvd_net_dns kvd_net_tls absl::status absl::statusor
  PRIVATE_DEPS kvd_base kvd_net kvd_net_client kvd_net_startup kvd_proto kvd_common_errors absl::strings
    Boost::headers)
kvd_optimize_less(kvd_server_bootstrap)
