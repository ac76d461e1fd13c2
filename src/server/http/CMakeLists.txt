set(files index.html page.css main.js api.js bytes.js diff.js dom.js feed.js follow.js history.js key.js keys.js
  leases.js limits.js load.js login.js member.js metrics.js overview.js plot.js search.js space.js table.js trail.js usage.js value.js
  verdict.js)
list(TRANSFORM files PREPEND ${CMAKE_CURRENT_SOURCE_DIR}/ui/page/ OUTPUT_VARIABLE paths)
add_custom_command(
  OUTPUT ui_files.cc
  COMMAND ${CMAKE_COMMAND} "-DFILES=${paths}" -DOUTPUT=ui_files.cc -P ${CMAKE_CURRENT_SOURCE_DIR}/ui/embed_files.cmake
  DEPENDS ${paths} ui/embed_files.cmake
  VERBATIM)
add_custom_target(kvd_ui_files DEPENDS ui_files.cc)  # for scripts/lint.sh

kvd_part(server http
  SOURCES
    access_control.cc
    discovery_reply.cc
    discovery_service.cc
    health_metrics.cc
    http_endpoints.cc
    signposts.cc
    gateway/arriving_messages.cc
    gateway/gateway.cc
    gateway/go_json.cc
    gateway/json_body.cc
    gateway/json_calls.cc
    gateway/json_request.cc
    gateway/json_response.cc
    gateway/openapi.cc
    gateway/routes.cc
    gateway/status_json.cc
    gateway/websocket_login.cc
    ui/ui_pages.cc
    v2/v2_members.cc
    v2/v2_stats.cc
    v2/v3_call.cc
    ${CMAKE_CURRENT_BINARY_DIR}/ui_files.cc
  DEPS kvd_base kvd_server_gate kvd_net absl::flat_hash_map absl::statusor
  PRIVATE_DEPS kvd_net_peer kvd_proto kvd_server_membership kvd_storage absl::algorithm_container absl::strings absl::str_format
    kvd_common_kubernetes absl::time Boost::headers)
