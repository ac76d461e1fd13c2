kvd_test(storage_test
  SOURCES
    buffered_engine_test.cc
    bulk_loader_test.cc
    commit_test.cc
    concurrency_test.cc
    damaged_table_test.cc
    engine_test.cc
    history_census_test.cc
    history_loader_test.cc
    incomplete_scan_test.cc
    key_index_test.cc
    latest_records_test.cc
    list_cache_test.cc
    metamorphic_test.cc
    model_store.cc
    records_test.cc
    rocks_calls_test.cc
    rocks_guards_test.cc
    storage_test_util.cc
    store_test.cc
    stored_record_test.cc
    sweep_race_test.cc
  DEPS kvd_storage kvd_proto kvd_base
  LABELS unit threads)

kvd_test(storage_checks_test
  SOURCES block_cache_test.cc digest_test.cc history_pass_test.cc read_cost_test.cc record_batch_test.cc rocks_manifest_test.cc
    rocks_verify_test.cc rocks_writeback_test.cc storage_test_util.cc
  DEPS kvd_storage kvd_base
  LABELS unit threads)

kvd_test(storage_reclaim_test
  SOURCES disk_budget_test.cc reclaim_test.cc storage_test_util.cc
  DEPS kvd_storage kvd_base
  LABELS unit threads)

add_subdirectory(image)

# Its own process, since it leaves the mount namespace that it was started in.
kvd_test(storage_full_disk_test
  SOURCES full_disk_test.cc
  DEPS kvd_storage
  LABELS unit threads)
kvd_busy_tests(2 storage_ test)
