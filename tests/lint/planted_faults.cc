// Makes the fault that its argument names, so that scripts/run-sanitizers.sh can see the tests fail.
#include <climits>
#include <memory>
#include <string_view>
#include <thread>

int main(int argc, char** argv) {
  const std::string_view fault = argv[argc - 1];
  auto owner = std::make_unique<int>(INT_MAX);
  volatile int* const number = owner.get();
  if (fault == "overflow") return *number + argc;
  if (fault == "use-after-free") owner.reset();
  std::thread other([number] { *number = 1; });
  std::this_thread::sleep_for(std::chrono::milliseconds(100));  // no synchronisation
  *number = 2;
  other.join();
}
