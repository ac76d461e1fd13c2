# Tries every story of recoveries up to a length, with the product's rules (world.h).
add_executable(kvd-stories main.cc promises.cc world.cc)
target_link_libraries(kvd-stories PRIVATE kvd_warnings kvd_server_recovery kvd_server_membership kvd_allocator)
kvd_compile_together(kvd-stories proto)

if(KVD_SANITIZE)
  set(depth 4)
else()
  set(depth 5)
endif()
add_test(NAME sim_stories COMMAND kvd-stories --machines=5 --depth=${depth})
# The checks can fail: the earlier rules let a rehearsal stop production, and a master without data found a cluster.
add_test(NAME sim_stories_0.6 COMMAND kvd-stories --machines=4 --depth=5 --rules=0.6)
set_tests_properties(sim_stories_0.6 PROPERTIES
  PASS_REGULAR_EXPRESSION "A: a side that starts has stopped one that served.*B: an empty cluster serves beside")
add_test(NAME sim_stories_long COMMAND kvd-stories --machines=5 --depth=6)
set_tests_properties(sim_stories sim_stories_0.6 sim_stories_long PROPERTIES LABELS sim TIMEOUT 1800)
kvd_core_tests(sim_ stories stories_0.6)
kvd_busy_tests(3 sim_ stories)
kvd_long_tests(recoveries sim_ stories_long)
