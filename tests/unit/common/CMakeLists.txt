add_subdirectory(errors)
add_subdirectory(formats)
add_subdirectory(health)
