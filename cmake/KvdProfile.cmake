# Optimization with a profile and at link time, for the released programs. RELEASING.md says how the profile is renewed.
#
#   KVD_PROFILE=use     optimizes with the profile kvd.proftext.xz of this folder
#   KVD_PROFILE=train   builds a kvd that adds its counts to the folder `counts` of the build when it ends. It is never released
set(KVD_PROFILE "" CACHE STRING "use or train, as the presets dist and dist-training set it")
if(NOT KVD_PROFILE)
  return()
elseif(NOT KVD_PROFILE MATCHES "^(use|train)$")
  message(FATAL_ERROR "KVD_PROFILE must be use, train or empty")
elseif(NOT "${CMAKE_CXX_COMPILER_ID} ${CMAKE_CXX_COMPILER_VERSION}" MATCHES "^Clang 14[.]")
  message(WARNING "The programs will be slower than those of a release, because only clang 14 can use the profile. "
    "If clang 14 is installed, unset CXX and delete ${CMAKE_BINARY_DIR}.")
  return()
endif()

# The same bytes in each folder. The launcher hides the folder of the file that is compiled. Clang 14 would also keep folders
# in the name of a template with a lambda, and DWARF 5 has checksums of generated files, which include others by their paths.
set(CMAKE_CXX_COMPILER_LAUNCHER bash ${CMAKE_CURRENT_LIST_DIR}/compile-for-profile.sh ${CMAKE_CXX_COMPILER_LAUNCHER})
add_compile_options(-D__PRETTY_FUNCTION__=__func__ -fdebug-default-version=4)

if(KVD_PROFILE STREQUAL "train")
  # With the default of one counter, there would be no room for the targets of some virtual calls.
  add_compile_options(-fprofile-generate=${CMAKE_BINARY_DIR}/counts "SHELL:-mllvm -vp-counters-per-site=4")
  # Clang places the counters before it inlines, so these options only shorten the build.
  add_compile_options(-g0 ${kvd_less_inlining})
  add_link_options(-fprofile-generate)
  cmake_language(DEFER CALL target_sources kvd PRIVATE cmake/profile_writer.cc)
  cmake_language(DEFER CALL target_link_options kvd PRIVATE LINKER:--wrap=raise)
  return()
endif()

block()
  set(packed ${CMAKE_CURRENT_LIST_DIR}/kvd.proftext.xz)
  set_property(DIRECTORY APPEND PROPERTY CMAKE_CONFIGURE_DEPENDS ${packed})
  # Clang does not list the profile as a dependency. A new name changes each command, so everything is compiled again.
  file(SHA1 ${packed} digest)
  set(profile ${CMAKE_BINARY_DIR}/${digest}.profdata)
  execute_process(COMMAND xz --decompress --stdout ${packed} COMMAND llvm-profdata-14 merge --output=${profile} -
    COMMAND_ERROR_IS_FATAL ANY)
  # A function that has changed since the training is compiled without the profile, and clang's warning is no error.
  # The launcher notes the functions whose counts clang prints, for `scripts/dist-profile.py check`.
  add_compile_options(-flto=thin -fprofile-use=${profile} -Wno-backend-plugin "SHELL:-mllvm -pgo-view-counts=text")
endblock()
# The cache makes a link short if only the name of the commit has changed.
add_link_options(-flto=thin -fuse-ld=lld-14 LINKER:--thinlto-cache-dir=${CMAKE_BINARY_DIR}/lto-cache,--build-id=sha1)
# A start then reads a table of a few pages, in place of more than a megabyte of relocations.
add_link_options(LINKER:--pack-dyn-relocs=relr)
