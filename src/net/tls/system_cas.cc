// The CA certificates of the system. They are read from the places that Go's crypto/x509 knows, because the
// directory that is compiled into a static OpenSSL exists only on some distributions. SSL_CERT_FILE replaces
// the list of files. SSL_CERT_DIR, with colons between its entries, replaces the list of directories.

#include <unistd.h>

#include <array>
#include <cstdlib>
#include <memory>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_join.h"
#include "absl/strings/str_split.h"
#include "base/file_system.h"
#include "base/log.h"
#include "base/strings.h"
#include "base/user_file.h"
#include "net/tls/tls_internal.h"

namespace kvd::net {
namespace {

// The first one that can be read counts.
constexpr std::array kCaFiles = {
    "/etc/ssl/certs/ca-certificates.crt",                 // Debian, Ubuntu, Gentoo
    "/etc/pki/tls/certs/ca-bundle.crt",                   // Fedora, RHEL 6
    "/etc/ssl/ca-bundle.pem",                             // openSUSE
    "/etc/pki/tls/cacert.pem",                            // OpenELEC
    "/etc/pki/ca-trust/extracted/pem/tls-ca-bundle.pem",  // CentOS, RHEL 7
    "/etc/ssl/cert.pem",                                  // Alpine
};
constexpr const char* kCaDirectories = "/etc/ssl/certs:/etc/pki/tls/certs";

std::string VariableOr(const char* name, const char* otherwise) {
  const char* value = std::getenv(name);
  return value == nullptr || *value == '\0' ? otherwise : value;
}

std::vector<std::string> CaDirectories() {
  const std::string standard = base::StrCat(kCaDirectories, ":", X509_get_default_cert_dir());
  return absl::StrSplit(VariableOr("SSL_CERT_DIR", standard.c_str()), ':', absl::SkipEmpty());
}

std::vector<std::string> CaBundleFiles() {
  if (std::string named = VariableOr("SSL_CERT_FILE", ""); !named.empty()) return {std::move(named)};
  for (const char* path : kCaFiles) {
    if (access(path, R_OK) == 0) return {path, X509_get_default_cert_file()};
  }
  return {X509_get_default_cert_file()};
}

// Most certificates are in several files, and decoding one is slow. So the texts are joined first.
// Files that cannot be read are left out. A lack of file descriptors is an error, because an incomplete result
// would stay in force until the files change.
absl::StatusOr<tls_internal::Bundle> ReadSystemCas() {
  base::FileSystem& fs = base::PosixFileSystem();
  std::vector<std::string> files = CaBundleFiles();
  for (const std::string& directory : CaDirectories()) {
    const absl::StatusOr<std::vector<std::string>> names = fs.List(directory);
    if (absl::IsResourceExhausted(names.status())) return names.status();
    if (!names.ok()) continue;
    for (const std::string& name : *names) files.push_back(base::JoinPath(directory, name));
  }
  std::set<std::string> texts;
  bool has_main_file = false;
  for (const std::string& file : files) {
    absl::StatusOr<std::string> text = base::ReadUserFile(fs, file, tls_internal::kMaxTlsFileBytes);
    if (absl::IsResourceExhausted(text.status())) return text.status();
    if (!text.ok()) continue;
    has_main_file |= file == files.front() && !text->empty();
    // The directories may have any other files.
    if (const absl::Status whole =
            file == files.front() ? tls_internal::CheckPemText({file, *text}) : absl::OkStatus();
        !whole.ok())
      KVD_LOG(kWarn, "ignoring CAs of the system", {"error", whole});
    texts.insert(*std::move(text));
  }
  tls_internal::Bundle cas = tls_internal::ReadBundle({"the CAs of the system", absl::StrJoin(texts, "\n")});
  if (!has_main_file)
    cas.skipped.push_back(base::StrCat(files.front(), ": the file is empty or cannot be read"));
  return cas;
}

}  // namespace

std::unique_ptr<tls_internal::WatchedFiles<tls_internal::Bundle>> tls_internal::WatchSystemCas() {
  std::vector<std::string> paths = CaBundleFiles();
  for (std::string& directory : CaDirectories()) paths.push_back(std::move(directory));
  return std::make_unique<WatchedFiles<Bundle>>(std::move(paths), ReadSystemCas);
}

}  // namespace kvd::net
