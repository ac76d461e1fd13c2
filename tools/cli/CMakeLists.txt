# What the command-line tools share: flags, commands, help, completion, output formats. Its headers are included by their
# names.
add_library(kvd_cli STATIC
  archive_flags.cc
  backup_facts.cc
  backup_input.cc
  client_files.cc
  command_line.cc
  command_output.cc
  completion.cc
  environment_file.cc
  flag_set.cc
  go_format.cc
  help_text.cc
  local_member.cc
  progress.cc
  run_program.cc
  table.cc
  terminal_text.cc)
target_include_directories(kvd_cli PUBLIC ${CMAKE_CURRENT_SOURCE_DIR})
target_link_libraries(kvd_cli
  PUBLIC kvd_server_archive kvd_server_config kvd_common_kubernetes absl::status absl::statusor absl::strings absl::time absl::span
  PRIVATE kvd_warnings kvd_base kvd_net_tls kvd_storage_image absl::str_format)
kvd_compile_together(kvd_cli std)
kvd_optimize_less(kvd_cli)
