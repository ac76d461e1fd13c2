kvd_part(server lease
  SOURCES
    lease_entry.cc
    lease_record.cc
    lease_recorder.cc
    lessor.cc
  DEPS kvd_base kvd_common_errors absl::status absl::statusor absl::any_invocable
  PRIVATE_DEPS kvd_storage absl::btree absl::flat_hash_map absl::node_hash_map)
# Offline tools read lease records, and must not link the lessor with them.
set_source_files_properties(lease_record.cc PROPERTIES SKIP_UNITY_BUILD_INCLUSION ON)
