add_subdirectory(micro)
add_subdirectory(cluster)
add_subdirectory(embedded)

add_executable(bench_followers followers.cc)
target_link_libraries(bench_followers PRIVATE kvd_warnings kvd_test_support kvd_proto_grpc)
kvd_precompiled(grpc bench_followers)
