kvd_module(wal
  SOURCES
    entry_index.cc
    record.cc
    scan.cc
    segment.cc
    segment_source.cc
    segment_writer.cc
    synced_mark.cc
    verify.cc
    wal.cc
  DEPS kvd_base absl::status absl::statusor absl::span
  PRIVATE_DEPS absl::strings absl::str_format)
