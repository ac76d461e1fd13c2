# One folder per part of the member.
foreach(part membership config bootstrap lease watch auth requests archive disk replica recovery node features gate observability api http start member)
  if(EXISTS ${CMAKE_CURRENT_SOURCE_DIR}/${part}/CMakeLists.txt)
    add_subdirectory(${part})
  endif()
endforeach()
