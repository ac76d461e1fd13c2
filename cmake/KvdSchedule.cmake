# When tests run. Most process tests wait, so scripts/run-tests.sh gives ctest four slots for each CPU.
#
# kvd_busy_tests(SLOTS PREFIX NAME...): the tests PREFIX+NAME use much CPU time, and take so many slots each. They start first.
#
# kvd_core_tests(PREFIX NAME...): `make test` runs them, and each kvd_test. They pass without root, download nothing, and need only
# the packages of `install-deps.sh test-core`. `make test-extra` runs every test that is neither core nor long.
#
# kvd_long_tests(PART PREFIX NAME...): CI leaves them out, and `make test-all PARTS=PART` runs them: three at a
# time as one step, or one by one in a part of kvd_quiet_parts. A step should take at most 30 minutes. The gate of a release runs
# the part `gate`, and the part `first-run` after it has built the packages.
#
# kvd_allow_for_sanitizers(): an instrumented build triples the time limits of the tests that this folder has added so far.

# Their tests have time limits that need a quiet machine, need much memory, or share a build.
set(kvd_quiet_parts backup first-run gate helm kubeadm load migration monitoring real-clients release repair)

function(kvd_busy_tests slots prefix)
  list(TRANSFORM ARGN PREPEND "${prefix}")
  set_tests_properties(${ARGN} PROPERTIES PROCESSORS ${slots} COST ${slots}000)
endfunction()

function(kvd_core_tests prefix)
  list(TRANSFORM ARGN PREPEND "${prefix}")
  set_property(TEST ${ARGN} APPEND PROPERTY LABELS core)
endfunction()

function(kvd_long_tests part prefix)
  foreach(name ${ARGN})
    # Builds with a sanitizer leave some tests out.
    if(TEST ${prefix}${name} OR NOT KVD_SANITIZE)
      set_property(TEST ${prefix}${name} APPEND PROPERTY LABELS long part-${part})
      if(part IN_LIST kvd_quiet_parts)
        set_property(TEST ${prefix}${name} PROPERTY RUN_SERIAL TRUE)
      endif()
    endif()
  endforeach()
endfunction()

function(kvd_allow_for_sanitizers)
  get_directory_property(names TESTS)
  foreach(name ${names})
    get_test_property(${name} TIMEOUT seconds)
    if(KVD_SANITIZE AND seconds)
      math(EXPR seconds "${seconds} * 3")
      set_property(TEST ${name} PROPERTY TIMEOUT ${seconds})
    endif()
  endforeach()
endfunction()
