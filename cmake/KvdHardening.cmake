# The options of OpenSSF's "Compiler Options Hardening Guide for C and C++", as far as the compiler and the target have them.
# SECURITY.md lists them, and says which ones are left out.
#
# They apply to generated code too, because that parses the requests. A project that contains kvd chooses its own flags.
option(KVD_HARDENING "Compile and link with checks and mitigations for memory errors" ${PROJECT_IS_TOP_LEVEL})
if(NOT KVD_HARDENING)
  return()
endif()

include(CheckCXXCompilerFlag)

block()
  set(wanted -fstack-protector-strong -fstack-clash-protection -fcf-protection=full -mbranch-protection=standard
    -fstrict-flex-arrays=3)
  # These define or hide errors that a sanitizer is to report.
  if(NOT KVD_SANITIZE)
    list(APPEND wanted -fno-strict-overflow -fno-strict-aliasing)
    # With this option, GCC no longer evaluates Abseil's comparisons of function pointers at compile time.
    if(CMAKE_CXX_COMPILER_ID MATCHES "Clang")
      list(APPEND wanted -fno-delete-null-pointer-checks)
    endif()
    # glibc warns if the macro is set without optimisation. Some compilers set a lower level by themselves.
    add_compile_options("$<$<CONFIG:Release,RelWithDebInfo,MinSizeRel>:-U_FORTIFY_SOURCE;-D_FORTIFY_SOURCE=3>")
  endif()

  # Clang only warns of an option that the target lacks.
  set(CMAKE_REQUIRED_FLAGS -Werror)
  set(CMAKE_REQUIRED_QUIET ON)
  foreach(flag ${wanted})
    string(MAKE_C_IDENTIFIER "KVD_HAS${flag}" is_supported)
    check_cxx_compiler_flag(${flag} ${is_supported})
    if(${is_supported})
      add_compile_options(${flag})
    endif()
  endforeach()
endblock()

add_compile_definitions(_GLIBCXX_ASSERTIONS)
add_link_options(LINKER:-z,relro,-z,now,-z,noexecstack)
# Without this check, CMake compiles position-independent code but leaves it to the compiler whether a program is a PIE.
if(NOT KVD_STATIC)
  include(CheckPIESupported)
  check_pie_supported()
endif()
