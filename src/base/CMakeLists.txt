kvd_module(base
  SOURCES
    check.cc
    clock.cc
    copy_watch.cc
    crc32c.cc
    durations.cc
    executor.cc
    file_system.cc
    held_paths.cc
    io_error.cc
    json.cc
    json_text.cc
    key_interval.cc
    key_interval_set.cc
    late_remover.cc
    log.cc
    memory_budget.cc
    metrics.cc
    mutant.cc
    on_demand_executor.cc
    output_path.cc
    paced_executor.cc
    protobuf_wire.cc
    random.cc
    removed_file.cc
    rotating_file.cc
    threads.cc
    uncached_file.cc
    url_parts.cc
    user_file.cc
    user_text.cc
  DEPS absl::status absl::statusor absl::strings absl::any_invocable absl::flat_hash_set absl::span absl::cord absl::time
    nlohmann_json::nlohmann_json Threads::Threads
  PRIVATE_DEPS absl::synchronization absl::flat_hash_map kvd_spdlog ZLIB::ZLIB)
