// The Python interpreter with the runtime of the sanitizers, which an instrumented libkvd needs. A preloaded
// runtime would also reach every other program that a test starts.
#include <cstdlib>

// Of Python's stable ABI. Only the sanitizer build has Python.h, and clang-tidy reads this file without it.
extern "C" int Py_BytesMain(int argc, char** argv);  // NOLINT(readability-identifier-naming)

// The interpreter frees only part of its memory when it exits. c_test.c finds the leaks of libkvd.
// NOLINTNEXTLINE(bugprone-reserved-identifier,readability-identifier-naming)
extern "C" const char* __asan_default_options() {
  return "detect_leaks=0";
}

int main(int argc, char** argv) {
  // Python's own allocator would hide from the sanitizer when an argument is freed.
  setenv("PYTHONMALLOC", "malloc", 1);  // NOLINT(concurrency-mt-unsafe)
  return Py_BytesMain(argc, argv);
}
