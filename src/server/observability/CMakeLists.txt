kvd_part(server observability
  SOURCES
    audit/audit_file.cc
    audit/audit_log.cc
    audit/request_facts.cc
    audit/slow_requests.cc
    metrics/call_metrics.cc
    metrics/digest_metrics.cc
    metrics/limit_metrics.cc
    metrics/metrics.cc
    metrics/node_metrics.cc
    metrics/peer_metrics.cc
    metrics/process_metrics.cc
    metrics/recent_load.cc
    profiling/cpu_profile.cc
    profiling/profile_pages.cc
    tracing/collector_client.cc
    tracing/span.cc
    tracing/span_exporter.cc
    tracing/tracer.cc
    usage/heavy_hitters.cc
    usage/space_survey.cc
    usage/usage_meter.cc
  DEPS kvd_base kvd_net kvd_storage kvd_server_gate absl::flat_hash_map absl::status absl::statusor
  PRIVATE_DEPS kvd_net_peer kvd_net_startup kvd_proto kvd_wal kvd_server_config kvd_server_membership kvd_server_node
    absl::strings absl::time)
