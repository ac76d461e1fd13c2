# kvd_module(NAME SOURCES ... [DEPS ...] [PRIVATE_DEPS ...])
#
# One static library kvd_NAME for the module src/NAME. Its headers are included as "NAME/x.h". Each module's headers
# are reachable only through a directory of its own that holds one link, NAME -> src/NAME, so a source file can
# include a module's header only if its target names that module: a forbidden include does not build.
#
# kvd_part(MODULE PART SOURCES ... [DEPS ...] [PRIVATE_DEPS ...])
#
# A library kvd_MODULE_PART for the folder src/MODULE/PART of a large module; its headers are "MODULE/PART/x.h".
#
# Both compile several source files at once (KVD_UNITY), so names in anonymous namespaces differ within a folder.
#
# kvd_test(NAME SOURCES ... DEPS ... [LABELS ...]): a GoogleTest binary, registered with ctest as NAME. The target
# thread_tests builds the tests with the label `threads`, which the long test `tsan` runs under ThreadSanitizer.
#
# kvd_skipped_test(NAME REASON LABEL...): stands for a test that this configuration cannot build, so that ctest reports a skip.

# Runs the tests that are scripts. It is not searched for: `make test` installs it after CMake has run, and a test
# must fail without it rather than be left out.
set(KVD_SYSTEM_PYTHON /usr/bin/python3)

function(kvd_include_link name)
  set(dir ${kvd_BINARY_DIR}/modules/${name})
  file(MAKE_DIRECTORY ${dir})
  file(CREATE_LINK ${kvd_SOURCE_DIR}/src/${name} ${dir}/${name} SYMBOLIC)
endfunction()

# Sixteen source files a compiler call: most of the time goes into the templates that they share. GCC warns of fields with
# types of an anonymous namespace unless their file is the one that it was given. It also limits how much a unit may
# grow by inlining once the unit has 10,000 instructions, so the limit grows with the number of files: a put
# takes 2 % fewer instructions then.
#
# In position-independent code GCC inlines no function that another library could replace. Nothing replaces ours.
# A put calls the C library some hundred times, and -fno-plt saves a jump in each call.
function(kvd_compile_together target headers)
  kvd_precompiled(${headers} ${target})
  target_compile_options(${target} PRIVATE -fno-semantic-interposition -fno-plt)
  if(KVD_UNITY)
    set_target_properties(${target} PROPERTIES UNITY_BUILD ON UNITY_BUILD_BATCH_SIZE 16)
    if(CMAKE_CXX_COMPILER_ID STREQUAL "GNU")
      target_compile_options(${target} PRIVATE -Wno-subobject-linkage --param=large-unit-insns=160000)
    endif()
  endif()
endfunction()

function(kvd_library_in module target)
  cmake_parse_arguments(LIB "" "" "SOURCES;DEPS;PRIVATE_DEPS" ${ARGN})
  kvd_include_link(${module})
  add_library(${target} STATIC ${LIB_SOURCES})
  target_include_directories(${target} PUBLIC ${kvd_BINARY_DIR}/modules/${module})
  target_link_libraries(${target} PUBLIC ${LIB_DEPS} PRIVATE kvd_warnings ${LIB_PRIVATE_DEPS})
  if(kvd_asio IN_LIST ARGN)
    kvd_compile_together(${target} asio)
  elseif(module MATCHES "^(common|server)$")
    kvd_compile_together(${target} proto)
  else()
    kvd_compile_together(${target} std)
  endif()
endfunction()

function(kvd_module name)
  kvd_library_in(${name} kvd_${name} ${ARGN})
endfunction()

function(kvd_part module part)
  kvd_library_in(${module} kvd_${module}_${part} ${ARGN})
endfunction()

function(kvd_skipped_test name reason)
  add_test(NAME ${name} COMMAND ${CMAKE_COMMAND} -E echo "skipped: ${reason}")
  set_tests_properties(${name} PROPERTIES LABELS "${ARGN}" SKIP_REGULAR_EXPRESSION "skipped: ")
endfunction()

function(kvd_test name)
  cmake_parse_arguments(T "" "TIMEOUT" "SOURCES;DEPS;LABELS" ${ARGN})
  add_executable(${name} ${T_SOURCES})
  if(kvd_embed IN_LIST T_DEPS)
    # The doubles would bring a second RocksDB beside that of libkvd, and both would destroy the same globals.
    target_include_directories(${name} PRIVATE ${kvd_SOURCE_DIR}/tests)
  else()
    list(APPEND T_DEPS kvd_test_doubles)
  endif()
  target_link_libraries(${name} PRIVATE kvd_warnings ${T_DEPS} GTest::gmock GTest::gtest_main)
  set_target_properties(${name} PROPERTIES RUNTIME_OUTPUT_DIRECTORY ${kvd_BINARY_DIR}/tests)
  if(NOT T_TIMEOUT)
    set(T_TIMEOUT 600)
  endif()
  if(KVD_SANITIZE)
    math(EXPR T_TIMEOUT "${T_TIMEOUT} * 4")
  endif()
  kvd_precompiled(test ${name})
  if(NOT T_LABELS)
    set(T_LABELS unit)
  endif()
  if("threads" IN_LIST T_LABELS)
    add_dependencies(thread_tests ${name})
  endif()
  add_test(NAME ${name} COMMAND ${name} --gtest_brief=1)
  set_tests_properties(${name} PROPERTIES LABELS "${T_LABELS}" TIMEOUT ${T_TIMEOUT})
  kvd_core_tests("" ${name})
endfunction()
