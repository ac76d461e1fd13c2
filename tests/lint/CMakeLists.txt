# The include rule, shown twice: by reading the sources, and by compiling a forbidden include in each module.
add_test(NAME include_rule_sources COMMAND ${CMAKE_SOURCE_DIR}/scripts/check-includes.sh)
add_test(NAME ban_list COMMAND ${CMAKE_SOURCE_DIR}/scripts/check-bans.sh)
add_test(NAME active_flags
  COMMAND ${CMAKE_SOURCE_DIR}/tests/lint/active_flags.py ${CMAKE_SOURCE_DIR})
add_test(NAME man_pages
  COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/man_pages.py ${CMAKE_SOURCE_DIR} ${CMAKE_RUNTIME_OUTPUT_DIRECTORY})

# What a source of each module is compiled with, so far as includes go.
set(modules)
foreach(module base raft wal storage net client)
  if(TARGET kvd_${module})
    list(APPEND modules ${module})
    file(GENERATE OUTPUT ${CMAKE_CURRENT_BINARY_DIR}/${module}.flags
      CONTENT "-I$<JOIN:$<REMOVE_DUPLICATES:$<TARGET_PROPERTY:kvd_${module},INCLUDE_DIRECTORIES>>, -I>\n")
  endif()
endforeach()
add_test(NAME include_rule
  COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/include_rule.sh ${CMAKE_CXX_COMPILER} ${CMAKE_SOURCE_DIR}
          ${CMAKE_CURRENT_BINARY_DIR} ${modules})
set_tests_properties(include_rule include_rule_sources ban_list active_flags man_pages PROPERTIES LABELS lint TIMEOUT 120)

# The checks of CI must be able to fail.
add_executable(skipping_cases skipping_cases.cc)
target_link_libraries(skipping_cases PRIVATE kvd_warnings GTest::gtest_main)
set_target_properties(skipping_cases PROPERTIES RUNTIME_OUTPUT_DIRECTORY ${CMAKE_BINARY_DIR}/tests)
add_test(NAME skip_check COMMAND ${KVD_SYSTEM_PYTHON} ${CMAKE_CURRENT_SOURCE_DIR}/skip_check.py $<TARGET_FILE:skipping_cases>)
add_test(NAME new_files COMMAND ${KVD_SYSTEM_PYTHON} ${CMAKE_CURRENT_SOURCE_DIR}/new_files.py)
add_test(NAME run_steps COMMAND ${KVD_SYSTEM_PYTHON} ${CMAKE_CURRENT_SOURCE_DIR}/run_steps.py)
set_tests_properties(skip_check new_files PROPERTIES LABELS lint TIMEOUT 120)
set_tests_properties(run_steps PROPERTIES LABELS lint TIMEOUT 600)

foreach(name benchmark_page ci_run doc_links library_updates released_tests)
  add_test(NAME ${name} COMMAND ${KVD_SYSTEM_PYTHON} ${CMAKE_CURRENT_SOURCE_DIR}/${name}.py)
  set_tests_properties(${name} PROPERTIES LABELS lint TIMEOUT 120)
endforeach()

add_test(NAME system_update COMMAND ${KVD_SYSTEM_PYTHON} ${CMAKE_CURRENT_SOURCE_DIR}/system_update.py)
set_tests_properties(system_update PROPERTIES LABELS build TIMEOUT 400)

# It needs the packages of `make dist`.
add_test(NAME profile_build COMMAND ${KVD_SYSTEM_PYTHON} ${CMAKE_CURRENT_SOURCE_DIR}/profile_build.py)
set_tests_properties(profile_build PROPERTIES TIMEOUT 400)
kvd_long_tests(systems "" profile_build)

# Builds with a sanitizer leave some tests out.
if(NOT KVD_SANITIZE)
  add_test(NAME registered_tests
    COMMAND ${KVD_SYSTEM_PYTHON} ${CMAKE_CURRENT_SOURCE_DIR}/registered_tests.py ${CMAKE_SOURCE_DIR} ${CMAKE_BINARY_DIR})
  set_tests_properties(registered_tests PROPERTIES LABELS lint TIMEOUT 120)
endif()

if(KVD_HARDENING AND CMAKE_BUILD_TYPE STREQUAL "Release" AND NOT KVD_SANITIZE)
  add_test(NAME hardening COMMAND ${KVD_SYSTEM_PYTHON} ${CMAKE_CURRENT_SOURCE_DIR}/hardening.py
    $<TARGET_FILE:kvd> $<TARGET_FILE:kvctl> $<TARGET_FILE:kvutl> $<TARGET_FILE:kvd_embed>)
  set_tests_properties(hardening PROPERTIES LABELS lint TIMEOUT 120)
endif()

# Where a link with archives fails, cmake/link-archives.sh silently takes the shared libraries. That must not happen on Debian 12.
if(is_own_build AND kvd_links_archives)
  add_test(NAME tool_libraries COMMAND ${KVD_SYSTEM_PYTHON} ${CMAKE_CURRENT_SOURCE_DIR}/tool_libraries.py
    $<TARGET_FILE:kvctl> $<TARGET_FILE:kvutl>)
  set_tests_properties(tool_libraries PROPERTIES LABELS lint TIMEOUT 120)
endif()

add_executable(planted_faults EXCLUDE_FROM_ALL planted_faults.cc)
target_link_libraries(planted_faults PRIVATE kvd_warnings Threads::Threads)
if(KVD_SANITIZE)
  # It ignores the exit codes, as a test does that kills its members.
  add_test(NAME planted_faults COMMAND sh -c "\"$0\" use-after-free; \"$0\" overflow; \"$0\" race; true" $<TARGET_FILE:planted_faults>)
  set_tests_properties(planted_faults PROPERTIES LABELS planted)
endif()
