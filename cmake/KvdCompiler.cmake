# Language level, warnings and the instrumented builds that the presets select.
set(CMAKE_CXX_STANDARD 20)
set(CMAKE_CXX_STANDARD_REQUIRED ON)
set(CMAKE_CXX_EXTENSIONS OFF)
set(CMAKE_POSITION_INDEPENDENT_CODE ON)
set(CMAKE_RUNTIME_OUTPUT_DIRECTORY ${kvd_BINARY_DIR}/bin)

set(KVD_SANITIZE "" CACHE STRING "Sanitizers to build with, as -fsanitize= takes them")
option(KVD_UNITY "Compile several source files of a folder at once, with precompiled headers" ON)
option(KVD_FUZZ "Build the libFuzzer targets (needs clang)" OFF)

# Warnings are errors in the folders of the presets, build/NAME, with the compilers of CI. Another compiler has warnings that
# nobody has seen, and they must not stop a user's build.
cmake_path(GET kvd_BINARY_DIR PARENT_PATH above_build)
set(is_own_build OFF)
if(PROJECT_IS_TOP_LEVEL AND above_build STREQUAL "${kvd_SOURCE_DIR}/build"
   AND "${CMAKE_CXX_COMPILER_ID} ${CMAKE_CXX_COMPILER_VERSION}" MATCHES "^(GNU 12|Clang 14)[.]")
  set(is_own_build ON)
endif()
option(KVD_WERROR "Treat warnings as errors" ${is_own_build})

# A project that contains kvd chooses its tools itself.
if(PROJECT_IS_TOP_LEVEL)
  set(CMAKE_EXPORT_COMPILE_COMMANDS ON)
  find_program(KVD_MOLD mold)
  if(KVD_MOLD AND NOT KVD_FUZZ)
    include(CheckLinkerFlag)
    check_linker_flag(CXX -fuse-ld=mold KVD_MOLD_WORKS)
    if(KVD_MOLD_WORKS)
      add_link_options(-fuse-ld=mold)
    endif()
  endif()
endif()

# Paths of the machine stay out of the binaries.
add_compile_options(-ffile-prefix-map=${kvd_SOURCE_DIR}=. -ffile-prefix-map=${kvd_BINARY_DIR}=build)
add_compile_options(-fno-omit-frame-pointer)
# So that the linker can leave out the functions that a program does not use (kvd_program).
add_compile_options(-ffunction-sections)

# Warnings for our own code; generated code does not link this target.
add_library(kvd_warnings INTERFACE)
target_compile_options(kvd_warnings INTERFACE
  -Wall -Wextra -Wpedantic $<$<BOOL:${KVD_WERROR}>:-Werror> -Wshadow -Wnon-virtual-dtor -Woverloaded-virtual
  -Wcast-align -Wunused -Wformat=2 -Wimplicit-fallthrough)
if(CMAKE_CXX_COMPILER_ID STREQUAL "GNU")
  # GCC 12 reports false positives of these on std::string and std::variant at -O2.
  target_compile_options(kvd_warnings INTERFACE
    -Wno-restrict -Wno-maybe-uninitialized -Wno-stringop-overflow -Wno-array-bounds -Wno-free-nonheap-object)
endif()
if(CMAKE_CXX_COMPILER_ID MATCHES "Clang")
  target_compile_options(kvd_warnings INTERFACE -Wthread-safety -Wno-missing-braces)
endif()

set(kvd_less_inlining "SHELL:-mllvm -inline-threshold=25" "SHELL:-mllvm -inlinehint-threshold=25")

# For code outside the hot paths: tools, starts, settings. Larger units instantiate each template less often.
# Clang inlines at -O1 as much as at -O2, and then takes as long. Link-time optimization would do that work
# once for each program. Call it after kvd_compile_together.
function(kvd_optimize_less target)
  target_compile_options(${target} PRIVATE "$<$<CONFIG:Release>:-O1;-g0;$<$<CXX_COMPILER_ID:Clang>:${kvd_less_inlining}>>")
  target_compile_options(${target} PRIVATE $<$<STREQUAL:${KVD_PROFILE},use>:-fno-lto>)
  set_target_properties(${target} PROPERTIES UNITY_BUILD_BATCH_SIZE 32)
endfunction()

if(KVD_SANITIZE)
  add_compile_options(-fsanitize=${KVD_SANITIZE} -fno-sanitize-recover=undefined "$<$<CXX_COMPILER_ID:Clang>:${kvd_less_inlining}>")
  add_link_options(-fsanitize=${KVD_SANITIZE})
  # GCC defines these macros itself. The standard library and some tests look at them.
  if(CMAKE_CXX_COMPILER_ID STREQUAL "Clang" AND KVD_SANITIZE MATCHES "address|thread")
    string(TOUPPER ${CMAKE_MATCH_0} sanitizer)
    add_compile_definitions(__SANITIZE_${sanitizer}__)
  endif()
  if(KVD_SANITIZE MATCHES "address")
    # A sanitizer does not see an index beyond a view, or the use of an empty optional.
    add_compile_definitions(_GLIBCXX_ASSERTIONS)
  endif()
endif()
option(KVD_MUTANTS "Build planted bugs in, for kvd-sim --mutant (src/base/mutant.h)" OFF)
if(KVD_MUTANTS)
  add_compile_definitions(KVD_MUTANTS)
endif()
if(KVD_FUZZ)
  add_compile_options(-fsanitize=fuzzer-no-link)
endif()
