# The error for a machine that lacks packages. It names all that are missing, and the command that installs them.

function(kvd_fail_for_missing)
  if(KVD_BUILD_TESTS OR KVD_BUILD_PROGRAMS)
    set(group build)
  else()
    set(group library)
  endif()
  execute_process(COMMAND bash ${CMAKE_CURRENT_FUNCTION_LIST_DIR}/../scripts/install-deps.sh names ${group}
    OUTPUT_VARIABLE packages OUTPUT_STRIP_TRAILING_WHITESPACE)
  string(REPLACE "\n" " " packages "${packages}")
  list(JOIN ARGN ", " missing)
  # CMake does not wrap an indented line, so the command can be copied.
  message(FATAL_ERROR "kvd needs packages that are not installed: ${missing}. On Debian and Ubuntu, run:\n"
    "  sudo apt-get install ${packages}\n"
    "docs/embedding.md has the packages of conda-forge. The container image needs none:\n"
    "  docker build -t kvd .")
endfunction()

# Before project(), whose own error names no package. Clang 14 builds kvd faster than GCC. Other versions
# of clang are not tested, and clang 14 cannot read the standard library of every GCC. A compiler outside the system's
# folders, such as conda's, comes with newer libraries, and stays the default.
function(kvd_choose_compiler)
  if(CMAKE_CXX_COMPILER OR DEFINED ENV{CXX} OR CMAKE_TOOLCHAIN_FILE OR DEFINED ENV{CMAKE_TOOLCHAIN_FILE})
    return()
  endif()
  find_program(kvd_clang clang++-14 NO_CACHE)
  find_program(kvd_compiler NAMES c++ g++ clang++ NO_CACHE)
  if(kvd_clang AND CMAKE_SOURCE_DIR STREQUAL CMAKE_CURRENT_SOURCE_DIR
     AND (NOT kvd_compiler OR kvd_compiler MATCHES "^(/usr)?/(bin|lib)/"))
    execute_process(COMMAND ${kvd_clang} -std=c++20 -fsyntax-only -include chrono -x c++ /dev/null
      RESULT_VARIABLE failed OUTPUT_QUIET ERROR_QUIET)
    if(NOT failed)
      set(CMAKE_CXX_COMPILER ${kvd_clang} CACHE FILEPATH "The C++ compiler")
      return()
    endif()
  endif()
  if(NOT kvd_compiler)
    kvd_fail_for_missing("a C++ compiler")
  endif()
endfunction()
