// Reads any text as a cluster file. A file that is accepted must be written and read again without a change. The words
// PEER_CA and CLIENT_CA stand for two new CAs, so that the corpus has no key.

#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>

#include <string>

#include "absl/strings/str_replace.h"
#include "fuzz_input.h"
#include "server/config/cluster_file.h"

namespace {

using kvd::fuzz::Must;
using kvd::server::ClusterFile;

absl::StatusOr<ClusterFile> Read(const std::string& text) {
  static const int file = memfd_create("cluster.yaml", MFD_CLOEXEC);
  Must(fchmod(file, S_IRUSR | S_IWUSR) == 0 && ftruncate(file, 0) == 0 &&
       pwrite(file, text.data(), text.size(), 0) == std::ssize(text));
  return ClusterFile::Read("/proc/self/fd/" + std::to_string(file));
}

std::string IndentedCa() {
  return absl::StrReplaceAll(kvd::net::MakeCa("fuzz").value(), {{"\n", "\n  "}});
}

}  // namespace

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  static const std::string peer_ca = IndentedCa(), client_ca = IndentedCa();
  const std::string text(kvd::fuzz::Input(data, size).TakeRest());
  absl::StatusOr<ClusterFile> file =
      Read(absl::StrReplaceAll(text, {{"PEER_CA", peer_ca}, {"CLIENT_CA", client_ca}}));
  if (!file.ok()) {
    Must(absl::IsInvalidArgument(file.status()));
    return 0;
  }
  // Only `kvutl init` writes a file, and it chooses all but the members itself.
  static const ClusterFile usual = Read("format: 1\ntoken: t\nmembers: {m: h}\npeer-ca: |\n  " + peer_ca +
                                        "\nclient-ca: |\n  " + client_ca)
                                       .value();
  ClusterFile written = usual;
  written.members = file->members;
  file = Read(written.Text());
  Must(file.ok() && file->Text() == written.Text());
  return 0;
}
