kvd_part(server auth
  SOURCES
    auth_store.cc
    jwt_key.cc
    jwt_tokens.cc
    password.cc
    permission_table.cc
    permission_tree.cc
    simple_tokens.cc
  DEPS kvd_base kvd_common_errors absl::status absl::statusor absl::flat_hash_map absl::function_ref
  PRIVATE_DEPS kvd_proto absl::strings crypt OpenSSL::Crypto)
