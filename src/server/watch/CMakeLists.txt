kvd_part(server watch
  SOURCES
    hub_catch_up.cc
    hub_delivery.cc
    hub_lags.cc
    hub_requests.cc
    response_batch.cc
    watch_hub.cc
    watch_wire.cc
    watcher_index.cc
  DEPS kvd_base absl::status
  PRIVATE_DEPS kvd_common_errors kvd_storage kvd_proto absl::flat_hash_set absl::function_ref absl::hash)
