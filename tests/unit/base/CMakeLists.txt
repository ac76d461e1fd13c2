kvd_test(base_test
  SOURCES
    bytes_test.cc
    crc32c_test.cc
    durations_test.cc
    executor_test.cc
    file_system_test.cc
    held_paths_test.cc
    json_test.cc
    json_text_test.cc
    key_interval_set_test.cc
    key_interval_test.cc
    late_remover_test.cc
    log_position_test.cc
    log_test.cc
    mem_file_system_test.cc
    memory_budget_test.cc
    metrics_test.cc
    on_demand_executor_test.cc
    paced_executor_test.cc
    protobuf_wire_test.cc
    random_test.cc
    sim_executor_test.cc
    slot_ring_test.cc
    thread_role_test.cc
    utf8_test.cc
  DEPS kvd_base
  LABELS unit threads)
