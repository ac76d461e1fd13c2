add_library(kvd_proxy STATIC client_opening.cc endpoint_picker.cc gateway_endpoints.cc proxy_commands.cc tcp_gateway.cc)
target_link_libraries(kvd_proxy PRIVATE
  kvd_warnings kvd_asio kvd_base kvd_cli kvd_net kvd_net_client kvd_net_dns kvd_net_tls kvd_server_config)
kvd_compile_together(kvd_proxy asio)
kvd_optimize_less(kvd_proxy)

add_executable(kvd main.cc)
target_link_libraries(kvd PRIVATE kvd_warnings kvd_cli kvd_proxy kvd_server_member kvd_allocator)
kvd_precompiled(std kvd)
kvd_program(kvd)
