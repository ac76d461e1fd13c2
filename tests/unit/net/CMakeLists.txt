add_library(kvd_net_test_server STATIC test_server.cc)
target_link_libraries(kvd_net_test_server PUBLIC kvd_net PRIVATE kvd_warnings)

# ThreadSanitizer reports races inside Debian's gRPC library, which was not built for it. net_http_test covers the same
# code without that library.
if(NOT KVD_SANITIZE MATCHES "thread")
  kvd_test(net_grpc_test
    SOURCES call_observer_test.cc grpc_test.cc method_stats_test.cc
    DEPS kvd_net_test_server kvd_test_support gRPC::grpc++ absl::synchronization)
else()
  kvd_skipped_test(net_grpc_test "gRPC is not built for ThreadSanitizer" unit threads)
endif()

kvd_test(net_http_test
  SOURCES client/pipelining_test.cc http1_test.cc http2_test.cc http2_threads_test.cc memory_test.cc
  DEPS kvd_net_client kvd_net_test_server
  LABELS unit threads)

kvd_test(net_parts_test
  SOURCES client/proxy_test.cc http/http_wire_test.cc parts_test.cc
  DEPS kvd_net kvd_net_client kvd_net_http absl::flat_hash_map absl::flat_hash_set
  LABELS unit threads)

add_library(kvd_net_test_certificates STATIC tls/certificates.cc)
target_include_directories(kvd_net_test_certificates PUBLIC ${CMAKE_CURRENT_SOURCE_DIR})
target_link_libraries(kvd_net_test_certificates PRIVATE kvd_warnings kvd_base OpenSSL::SSL OpenSSL::Crypto)
kvd_precompiled(std kvd_net_test_server kvd_net_test_certificates)

kvd_test(net_tls_test
  SOURCES tls/front_door_tls_test.cc tls/tls_session_test.cc
  DEPS kvd_net_test_certificates kvd_net_test_server kvd_net_startup kvd_net_peer kvd_net_tls OpenSSL::SSL
  LABELS unit threads)

add_subdirectory(peer)
