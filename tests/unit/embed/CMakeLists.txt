# The distribution's gRPC is not built for ThreadSanitizer.
if(NOT KVD_SANITIZE MATCHES "thread")
  kvd_test(embed_test
    SOURCES application_test.cc embed_test.cc hanging_sync_test.cc io_error_test.cc member_test.cc signals_test.cc
    DEPS kvd_embed)
  target_compile_definitions(embed_test PRIVATE PROJECT_VERSION="${PROJECT_VERSION}")
  add_test(NAME embed_test_long COMMAND embed_test --gtest_filter=Long*)
  set_tests_properties(embed_test_long PROPERTIES TIMEOUT 300)
  kvd_long_tests(clients embed_ test_long)
  include(docs_test.cmake)
else()
  kvd_test(embed_test SOURCES application_test.cc DEPS kvd_embed LABELS unit members)
endif()
if(NOT KVD_SANITIZE)
  add_test(NAME embed_install COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/install_test.sh ${CMAKE_SOURCE_DIR} ${CMAKE_BINARY_DIR})
  set_tests_properties(embed_install PROPERTIES LABELS unit TIMEOUT 300)
endif()
if(NOT KVD_SANITIZE)
  add_test(NAME embed_python COMMAND ${KVD_SYSTEM_PYTHON} -m unittest discover -s ${CMAKE_SOURCE_DIR}/python)
  set_tests_properties(embed_python PROPERTIES LABELS unit TIMEOUT 1200
    ENVIRONMENT "KVD_LIBRARY=$<TARGET_FILE:kvd_embed>;PYTHONDONTWRITEBYTECODE=1")

  function(kvd_embedded_drill name form timeout)
    add_test(NAME embed_${name}_${form}
      COMMAND ${KVD_SYSTEM_PYTHON} ${CMAKE_SOURCE_DIR}/tests/drill/embedded_${name}.py ${ARGN})
    set_tests_properties(embed_${name}_${form} PROPERTIES LABELS drill TIMEOUT ${timeout} SKIP_RETURN_CODE 77
      ENVIRONMENT "KVD_LIBRARY=$<TARGET_FILE:kvd_embed>;PYTHONDONTWRITEBYTECODE=1")
  endfunction()
  kvd_embedded_drill(steps short 600 --steps 12)
  kvd_embedded_drill(steps long 3600 --seeds 5)
  kvd_embedded_drill(growth short 300)
  kvd_embedded_drill(closes short 300 --closes 10)
  kvd_embedded_drill(closes long 1800 --closes 500)
  kvd_long_tests(endurance embed_ steps_long closes_long)
endif()
if(KVD_SANITIZE MATCHES "address" AND NOT KVD_FUZZ)
  include(sanitized.cmake)
endif()
