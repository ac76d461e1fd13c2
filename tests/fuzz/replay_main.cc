// The main program of a fuzzer in builds without libFuzzer: runs the files of its corpus, and then changed
// copies of them from a fixed seed. SHOW_INPUTS=1 prints each of those in hexadecimal before it runs.

#include <algorithm>
#include <cstdint>
#include <cstdio>
#include <cstdlib>
#include <filesystem>
#include <fstream>
#include <iterator>
#include <random>
#include <string>
#include <vector>

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size);

namespace {

// A buffer of exactly this size lets a sanitizer see a read beyond its end.
void Run(const std::string& input) {
  const std::vector<uint8_t> bytes(input.begin(), input.end());
  LLVMFuzzerTestOneInput(bytes.data(), bytes.size());
}

std::string Mutation(const std::vector<std::string>& corpus, std::mt19937& random) {
  std::string input = corpus[random() % corpus.size()];
  do {
    const size_t at = random() % (input.size() + 1), length = random() % 16;
    const std::string& other = corpus[random() % corpus.size()];
    switch (random() % 5) {
      case 0:
        input.erase(at, length);
        break;
      case 1:
        input.insert(at, other, random() % (other.size() + 1), length);
        break;
      case 2:
        input.resize(at);
        break;
      case 3:
        input.replace(at, 1, 1, static_cast<char>(random()));
        break;
      default:
        input.replace(at, 1, 1, static_cast<char>(input[at] ^ (1 << length % 8)));
    }
  } while (random() % 2 == 0);
  return input;
}

}  // namespace

int main(int argc, char** argv) {
  if (argc != 2 && argc != 3) {
    std::fprintf(stderr, "usage: %s DIRECTORY [MUTATIONS]\n", argv[0]);
    return 2;
  }
  std::vector<std::filesystem::path> files;
  for (const auto& entry : std::filesystem::directory_iterator(argv[1])) files.push_back(entry.path());
  std::sort(files.begin(), files.end());
  if (files.empty()) return 1;
  std::vector<std::string> corpus;
  for (const std::filesystem::path& path : files) {
    std::printf("%s\n", path.filename().c_str());
    std::fflush(stdout);
    std::ifstream in(path, std::ios::binary);
    Run(corpus.emplace_back(std::istreambuf_iterator<char>(in), std::istreambuf_iterator<char>()));
  }
  std::mt19937 random(1);
  for (int left = argc == 3 ? std::stoi(argv[2]) : 0; left > 0; --left) {
    const std::string input = Mutation(corpus, random);
    if (std::getenv("SHOW_INPUTS") != nullptr) {
      for (const unsigned char byte : input) std::fprintf(stderr, "%02x", byte);
      std::fputc('\n', stderr);
    }
    Run(input);
  }
  return 0;
}
