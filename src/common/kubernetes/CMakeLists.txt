kvd_part(common kubernetes
  SOURCES
    cbor_object.cc
    json_object.cc
    lease_keys.cc
    object.cc
    protobuf_object.cc
    tree.cc
  DEPS kvd_base
  PRIVATE_DEPS absl::strings absl::str_format absl::time)
