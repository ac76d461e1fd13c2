kvd_room(storage
  SOURCES
    apply.cc
    bulk_loader.cc
    compaction_hash.cc
    hash.cc
    history.cc
    history_census.cc
    history_gaps.cc
    history_loader.cc
    image.cc
    key_index.cc
    latest_records.cc
    latest_repair.cc
    list_cache.cc
    meta.cc
    model_engine.cc
    open.cc
    range.cc
    range_reader.cc
    records.cc
    rocks_engine.cc
    rocks_files.cc
    rocks_guards.cc
    store.cc
    store_impl.cc
    stored_record.cc
    sweeper.cc
    table_census.cc
    trial_files.cc
    txn.cc
    txn_answer.cc
    txn_compare.cc
    writer.cc
  DEPS kvd_base absl::status absl::statusor absl::any_invocable absl::function_ref absl::span
  PRIVATE_DEPS kvd_proto kvd_rocksdb absl::flat_hash_map absl::flat_hash_set absl::hash absl::synchronization)

add_subdirectory(image)
