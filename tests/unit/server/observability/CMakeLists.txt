foreach(folder audit metrics profiling tracing usage)
  add_subdirectory(${folder})
endforeach()
