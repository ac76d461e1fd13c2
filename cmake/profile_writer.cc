// Only for the training build of KvdProfile.cmake. Clang's runtime writes the profile in exit(), but a member
// that was stopped ends by raising the signal again. The linker's --wrap=raise leads that call here.

// NOLINTBEGIN(bugprone-reserved-identifier,readability-identifier-naming): the linker and clang choose the names
extern "C" {
int __llvm_profile_dump();
int __real_raise(int number);

[[gnu::no_profile_instrument_function]] int __wrap_raise(int number) {
  __llvm_profile_dump();
  return __real_raise(number);
}
}
// NOLINTEND(bugprone-reserved-identifier,readability-identifier-naming)
