kvd_part(server config
  SOURCES
    auth_token.cc
    backup_settings.cc
    bootstrap_checks.cc
    cluster_file.cc
    cluster_settings.cc
    config.cc
    config_file.cc
    flag.cc
    flag_table.cc
    given_values.cc
    help.cc
    ignored_settings.cc
    input_text.cc
    own_place.cc
    parse.cc
    protection.cc
    reports.cc
    sd_notify.cc
    start_checks.cc
    tls_checks.cc
    url.cc
    validation.cc
    variables.cc
    yaml_tree.cc
  DEPS kvd_net_tls kvd_server_membership absl::status absl::statusor absl::strings absl::span
  PRIVATE_DEPS kvd_base kvd_net_client kvd_net_dns absl::time PkgConfig::YAML OpenSSL::Crypto)

find_package(Git QUIET)
set(KVD_GIT_SHA "not available")
if(GIT_FOUND)
  execute_process(COMMAND ${GIT_EXECUTABLE} rev-parse --short=9 HEAD WORKING_DIRECTORY ${kvd_SOURCE_DIR}
    OUTPUT_VARIABLE KVD_GIT_SHA OUTPUT_STRIP_TRAILING_WHITESPACE ERROR_QUIET)
endif()
set_source_files_properties(help.cc PROPERTIES
  COMPILE_DEFINITIONS "KVD_GIT_SHA=\"${KVD_GIT_SHA}\"")
kvd_optimize_less(kvd_server_config)
