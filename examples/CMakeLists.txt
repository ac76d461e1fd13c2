# Programs that use the library (docs/embedding.md). As a project of their own they need an installed kvd.
cmake_minimum_required(VERSION 3.25)
if(NOT TARGET kvd::kvd)
  project(kvd_examples LANGUAGES CXX)
  find_package(kvd REQUIRED)
  enable_testing()
endif()

foreach(name configuration leader_election lock service_registry)
  add_executable(example_${name} ${name}.cc)
  target_link_libraries(example_${name} PRIVATE kvd::kvd)
  add_test(NAME example_${name} COMMAND example_${name})
  set_tests_properties(example_${name} PROPERTIES LABELS "unit;core" TIMEOUT 60)
endforeach()
