find_package(SQLite3 REQUIRED)
add_executable(embedded_bench embedded_bench.cc)
target_link_libraries(embedded_bench PRIVATE kvd_warnings kvd::kvd SQLite::SQLite3 rocksdb)
set_target_properties(embedded_bench PROPERTIES RUNTIME_OUTPUT_DIRECTORY ${CMAKE_BINARY_DIR}/bench)
add_executable(footprint_step footprint_step.cc)
target_link_libraries(footprint_step PRIVATE kvd_warnings kvd::kvd SQLite::SQLite3)
# So that LD_LIBRARY_PATH can name another libkvd.
target_link_options(footprint_step PRIVATE LINKER:--enable-new-dtags)
set_target_properties(footprint_step PROPERTIES RUNTIME_OUTPUT_DIRECTORY ${CMAKE_BINARY_DIR}/bench)
