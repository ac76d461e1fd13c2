# How other projects get libkvd: its file names, and what `cmake --install` installs.
#
#   component embed    the library, its headers, and the files for find_package and pkg-config
#   component python   the library inside the Python package (pyproject.toml)

# The last release that has broken the binary interface. tests/conformance/library/library_abi.py tells when it must change.
set(abi_version 0.8)
set_target_properties(kvd_embed PROPERTIES VERSION ${PROJECT_VERSION} SOVERSION ${abi_version}
  INSTALL_RPATH_USE_LINK_PATH ON)  # for libraries outside the system's folders, such as conda's

if(NOT PROJECT_IS_TOP_LEVEL)
  # What the programs of the other project need to run.
  install(TARGETS kvd_embed LIBRARY COMPONENT embed NAMELINK_SKIP)
  return()
endif()

if(SKBUILD)
  # One file, because a wheel has no symbolic links.
  install(FILES $<TARGET_FILE:kvd_embed> DESTINATION kvd RENAME libkvd.so COMPONENT python EXCLUDE_FROM_ALL)
endif()

if(NOT CMAKE_INSTALL_LIBDIR)
  set(CMAKE_INSTALL_LIBDIR lib)
endif()
include(CMakePackageConfigHelpers)
# A later release seldom breaks a program, and the compiler then names the place. So find_package takes them all.
write_basic_package_version_file(kvdConfigVersion.cmake COMPATIBILITY AnyNewerVersion)
# kvd.pc finds the prefix from its own path, so `cmake --install --prefix` can choose it.
cmake_path(ABSOLUTE_PATH CMAKE_INSTALL_LIBDIR BASE_DIRECTORY ${CMAKE_INSTALL_PREFIX} OUTPUT_VARIABLE library_folder)
cmake_path(RELATIVE_PATH CMAKE_INSTALL_PREFIX BASE_DIRECTORY ${library_folder} OUTPUT_VARIABLE prefix_from_library)
configure_file(cmake/kvd.pc.in kvd.pc @ONLY)

install(TARGETS kvd_embed EXPORT kvd COMPONENT embed)
install(DIRECTORY include/kvd DESTINATION include COMPONENT embed)
install(EXPORT kvd FILE kvdConfig.cmake NAMESPACE kvd:: DESTINATION ${CMAKE_INSTALL_LIBDIR}/cmake/kvd COMPONENT embed)
install(FILES ${kvd_BINARY_DIR}/kvdConfigVersion.cmake DESTINATION ${CMAKE_INSTALL_LIBDIR}/cmake/kvd COMPONENT embed)
install(FILES ${kvd_BINARY_DIR}/kvd.pc DESTINATION ${CMAKE_INSTALL_LIBDIR}/pkgconfig COMPONENT embed)
