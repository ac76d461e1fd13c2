# kvd_proto: the messages, headers as "etcdserverpb/rpc.pb.h".
# kvd_proto_grpc: the gRPC C++ stubs, headers as "etcdserverpb/rpc.grpc.pb.h", for tests and benchmarks only: the
# server does not link the gRPC library.
set(KVD_PROTO_OUT ${CMAKE_CURRENT_BINARY_DIR}/gen)
file(MAKE_DIRECTORY ${KVD_PROTO_OUT})

set(KVD_PROTO_FILES
  authpb/auth
  authpb/log
  etcdserverpb/etcdserver
  etcdserverpb/raft_internal
  etcdserverpb/rpc
  grpc/health/v1/health
  kvdpb/care
  kvdpb/files
  kvdpb/peers
  kvdpb/trace
  kvdpb/usage
  membershippb/membership
  mvccpb/kv
  raftpb/raft
  v3electionpb/v3election
  v3lockpb/v3lock
  walpb/record)
set(KVD_PROTO_SERVICES
  etcdserverpb/rpc
  grpc/health/v1/health
  v3electionpb/v3election
  v3lockpb/v3lock)

foreach(file ${KVD_PROTO_FILES})
  list(APPEND proto_paths ${CMAKE_CURRENT_SOURCE_DIR}/${file}.proto)
  list(APPEND message_sources ${KVD_PROTO_OUT}/${file}.pb.cc)
  list(APPEND message_headers ${KVD_PROTO_OUT}/${file}.pb.h)
endforeach()
foreach(file ${KVD_PROTO_SERVICES})
  list(APPEND service_paths ${CMAKE_CURRENT_SOURCE_DIR}/${file}.proto)
  list(APPEND service_sources ${KVD_PROTO_OUT}/${file}.grpc.pb.cc)
  list(APPEND service_headers ${KVD_PROTO_OUT}/${file}.grpc.pb.h)
endforeach()

add_custom_command(
  OUTPUT ${message_sources} ${message_headers}
  COMMAND protobuf::protoc -I ${CMAKE_CURRENT_SOURCE_DIR} --cpp_out=${KVD_PROTO_OUT} ${proto_paths}
  DEPENDS ${proto_paths} kvd_system_headers ${KVD_SYSTEM_STAMP}
  VERBATIM)
add_custom_command(
  OUTPUT ${service_sources} ${service_headers}
  COMMAND protobuf::protoc -I ${CMAKE_CURRENT_SOURCE_DIR} --grpc_out=${KVD_PROTO_OUT}
          --plugin=protoc-gen-grpc=${KVD_GRPC_CPP_PLUGIN} ${service_paths}
  DEPENDS ${service_paths} kvd_system_headers ${KVD_SYSTEM_STAMP}
  VERBATIM)

add_custom_target(kvd_generated DEPENDS ${message_headers} ${service_headers})

add_library(kvd_proto STATIC ${message_sources})
add_dependencies(kvd_proto kvd_generated)
target_include_directories(kvd_proto SYSTEM PUBLIC ${KVD_PROTO_OUT})
target_link_libraries(kvd_proto PUBLIC protobuf::libprotobuf)
kvd_precompiled(proto kvd_proto)
target_compile_options(kvd_proto PRIVATE $<$<CONFIG:Release>:-g0>)

add_library(kvd_proto_grpc STATIC ${service_sources})
target_link_libraries(kvd_proto_grpc PUBLIC kvd_proto gRPC::grpc++ absl::synchronization)
# The stubs only pass calls on, and the generator cannot leave out their unused server side.
target_compile_options(kvd_proto_grpc PRIVATE -O0 -g0)
set_target_properties(kvd_proto_grpc PROPERTIES UNITY_BUILD ${KVD_UNITY})
