# The parts of the member, lowest first; each is a library of its own (cmake/KvdModule.cmake).
foreach(part membership config bootstrap lease watch auth requests archive disk replica recovery node features gate observability api http start member)
  if(EXISTS ${CMAKE_CURRENT_SOURCE_DIR}/${part}/CMakeLists.txt)
    add_subdirectory(${part})
  endif()
endforeach()

