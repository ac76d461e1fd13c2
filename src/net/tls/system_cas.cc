#include "net/tls/system_cas.h"

#include <openssl/err.h>
#include <openssl/pem.h>

#include <array>
#include <cstdlib>
#include <set>
#include <string_view>
#include <vector>

#include "absl/strings/str_split.h"
#include "base/file_system.h"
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

// Most certificates are in several files, and decoding one is slow. So the texts are collected first.
bool AddPemBlocks(const std::string& path, std::set<std::string>& blocks) {
  constexpr std::string_view kEnd = "CERTIFICATE-----";
  const absl::StatusOr<std::string> text = base::ReadFile(base::PosixFileSystem(), path);
  if (!text.ok()) return false;
  for (size_t begin = text->find("-----BEGIN "); begin != std::string::npos;) {
    const size_t next = text->find("-----BEGIN ", begin + 1);
    const std::string_view block = std::string_view(*text).substr(begin, next - begin);
    const size_t end = block.rfind(kEnd);
    if (end != std::string_view::npos) blocks.emplace(block.substr(0, end + kEnd.size()));
    begin = next;
  }
  return true;
}

std::set<std::string> SystemPemBlocks() {
  std::set<std::string> blocks;
  if (const std::string named = VariableOr("SSL_CERT_FILE", ""); !named.empty()) {
    AddPemBlocks(named, blocks);
  } else {
    for (const char* path : kCaFiles) {
      if (AddPemBlocks(path, blocks)) break;
    }
    AddPemBlocks(X509_get_default_cert_file(), blocks);
  }
  const std::vector<std::string> directories =
      absl::StrSplit(VariableOr("SSL_CERT_DIR", kCaDirectories), ':', absl::SkipEmpty());
  for (const std::string& directory : directories) {
    const absl::StatusOr<std::vector<std::string>> names = base::PosixFileSystem().List(directory);
    if (!names.ok()) continue;
    for (const std::string& name : *names) AddPemBlocks(base::JoinPath(directory, name), blocks);
  }
  return blocks;
}

// Null if the block is damaged.
tls_internal::X509Ptr DecodeCa(const std::string& block) {
  const tls_internal::BioPtr pem(BIO_new_mem_buf(block.data(), static_cast<int>(block.size())));
  tls_internal::X509Ptr ca(PEM_read_bio_X509_AUX(pem.get(), nullptr, nullptr, nullptr));
  ERR_clear_error();
  return ca;
}

}  // namespace

std::vector<tls_internal::X509Ptr> tls_internal::ReadSystemCas() {
  std::vector<X509Ptr> cas;
  for (const std::string& block : SystemPemBlocks()) {
    if (X509Ptr ca = DecodeCa(block)) cas.push_back(std::move(ca));
  }
  return cas;
}

std::string SystemCasAsPem() {
  std::string pem;
  for (const std::string& block : SystemPemBlocks()) {
    if (DecodeCa(block) != nullptr) pem.append(block).append("\n");
  }
  return pem;
}

}  // namespace kvd::net
