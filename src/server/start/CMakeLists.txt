kvd_part(server start
  SOURCES
    certificate_faults.cc
    config_check.cc
    credentials.cc
    facts.cc
    identity_check.cc
    member_start.cc
    path_checks.cc
    plan.cc
    questions.cc
    refusals.cc
    reserved_ports.cc
  DEPS kvd_base kvd_net kvd_server_auth kvd_server_bootstrap kvd_server_config kvd_server_disk kvd_server_recovery
  PRIVATE_DEPS kvd_net_peer kvd_net_startup kvd_server_archive kvd_server_membership kvd_server_node kvd_storage kvd_wal)
kvd_optimize_less(kvd_server_start)
