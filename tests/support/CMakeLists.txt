# What the clients of several tests have in common.
add_library(kvd_test_support STATIC channel.cc silence.cc)
target_include_directories(kvd_test_support PUBLIC ${CMAKE_SOURCE_DIR}/tests)
target_link_libraries(kvd_test_support PUBLIC gRPC::grpc++ PRIVATE kvd_warnings absl::synchronization)

add_library(kvd_test_etcd STATIC real_etcd.cc)
target_include_directories(kvd_test_etcd PUBLIC ${CMAKE_SOURCE_DIR}/tests)
target_link_libraries(kvd_test_etcd PUBLIC GTest::gtest PRIVATE kvd_warnings kvd_base)

add_library(kvd_test_calls STATIC fake_call.cc)
target_include_directories(kvd_test_calls PUBLIC ${CMAKE_SOURCE_DIR}/tests)
target_link_libraries(kvd_test_calls PUBLIC kvd_net PRIVATE kvd_warnings)

# What replaces the disk, the threads and RocksDB in tests and in the simulation.
add_library(kvd_test_doubles STATIC mem_file_system.cc model_engine.cc sim_executor.cc)
target_include_directories(kvd_test_doubles PUBLIC ${CMAKE_SOURCE_DIR}/tests)
target_link_libraries(kvd_test_doubles PUBLIC kvd_base PRIVATE kvd_warnings kvd_storage absl::synchronization)

kvd_precompiled(std kvd_test_calls kvd_test_doubles kvd_test_support)
kvd_precompiled(test kvd_test_etcd)
