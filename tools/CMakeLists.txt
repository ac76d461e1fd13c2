foreach(tool cli kvd kvctl kvutl)
  add_subdirectory(${tool})
endforeach()
