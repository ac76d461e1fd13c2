# The tests of the C interface and of the Python package under AddressSanitizer and UBSan.

# The project has no C compiler, and the runtime of another one would not fit.
add_custom_command(OUTPUT c_test.o DEPENDS c_test.c ${PROJECT_SOURCE_DIR}/include/kvd/c.h
  COMMAND ${CMAKE_CXX_COMPILER} -x c -std=c99 -g -fPIC -fsanitize=${KVD_SANITIZE} -fno-sanitize-recover=undefined
    -I${PROJECT_SOURCE_DIR}/include -c ${CMAKE_CURRENT_SOURCE_DIR}/c_test.c -o c_test.o)
add_executable(embed_c_test c_test.o)
target_link_libraries(embed_c_test PRIVATE kvd_embed Threads::Threads)
add_test(NAME embed_c_test COMMAND embed_c_test)
set_tests_properties(embed_c_test PROPERTIES LABELS unit TIMEOUT 300)

pkg_check_modules(PYTHON REQUIRED IMPORTED_TARGET python3-embed)
add_executable(sanitized_python sanitized_python.cc)
target_link_libraries(sanitized_python PRIVATE kvd_warnings PkgConfig::PYTHON)
set_target_properties(embed_c_test sanitized_python PROPERTIES
  LINKER_LANGUAGE CXX RUNTIME_OUTPUT_DIRECTORY ${PROJECT_BINARY_DIR}/tests)
add_test(NAME embed_python COMMAND sanitized_python -m unittest discover -s ${PROJECT_SOURCE_DIR}/python)
set_tests_properties(embed_python PROPERTIES LABELS unit TIMEOUT 1800
  ENVIRONMENT "KVD_LIBRARY=$<TARGET_FILE:kvd_embed>;PYTHONDONTWRITEBYTECODE=1")
