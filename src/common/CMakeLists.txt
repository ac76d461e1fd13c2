# What the clients share with the server, lowest first. Each part is a library of its own.
foreach(part errors formats kubernetes health)
  add_subdirectory(${part})
endforeach()
