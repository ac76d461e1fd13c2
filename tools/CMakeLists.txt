foreach(tool cli recovery kvd kvctl kvutl)
  add_subdirectory(${tool})
endforeach()
