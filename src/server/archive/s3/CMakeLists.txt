kvd_part(server archive_s3
  SOURCES
    aws_credentials.cc
    aws_http.cc
    aws_profile.cc
    aws_signature.cc
    credential_sources.cc
    s3_client.cc
    s3_download.cc
    s3_listing.cc
    s3_location.cc
    s3_target.cc
    s3_upload.cc
    xml.cc
  DEPS kvd_base kvd_net_client kvd_net_http kvd_net_startup kvd_server_config kvd_pugixml absl::status absl::statusor
    absl::function_ref absl::time
  PRIVATE_DEPS kvd_net_tls absl::strings nlohmann_json::nlohmann_json OpenSSL::Crypto)
kvd_optimize_less(kvd_server_archive_s3)
