#include "net/tls/pem_files.h"

#include <openssl/pem.h>

#include <algorithm>
#include <cerrno>
#include <cstring>
#include <set>
#include <string_view>
#include <utility>

#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_split.h"
#include "absl/strings/strip.h"
#include "base/io_error.h"
#include "base/strings.h"
#include "base/user_file.h"
#include "base/user_text.h"

namespace kvd::net::tls_internal {
namespace {

template <typename... T>
absl::Status Unusable(std::string_view name, const T&... pieces) {
  ERR_clear_error();
  return absl::InvalidArgumentError(base::StrCat(name, ": ", pieces...));
}

struct PemBlock {
  std::string type;  // "CERTIFICATE", "EC PRIVATE KEY", ...
  int line = 0;      // from 1
  std::string text = {};
  std::string der = {};
  std::string damage = {};  // why `der` is empty
};

struct PemLine {
  absl::string_view text;
  int number = 0;  // from 1
};

// Where the line ends that `text` begins with. `cat` puts the next file right after an END that has no line end.
size_t EndOfPemLine(absl::string_view text) {
  constexpr absl::string_view kEnd = "-----END ", kDashes = "-----";
  const size_t dashes =
      absl::StartsWith(text, kEnd) ? text.find(kDashes, kEnd.size()) : absl::string_view::npos;
  return dashes == absl::string_view::npos ? text.size() : dashes + kDashes.size();
}

// Files that were joined can have a byte order mark in any line.
std::vector<PemLine> PemLines(std::string_view text) {
  std::vector<PemLine> lines;
  int number = 0;
  for (absl::string_view rest : absl::StrSplit(base::ToAbsl(text), '\n')) {
    ++number;
    while (true) {
      rest = absl::StripTrailingAsciiWhitespace(base::ToAbsl(base::BareLine(base::FromAbsl(rest))));
      if (rest.empty()) break;
      const size_t end = EndOfPemLine(rest);
      lines.push_back({rest.substr(0, end), number});
      rest = absl::StripLeadingAsciiWhitespace(rest.substr(end));
    }
  }
  return lines;
}

// Empty unless the whole line is such a line. `frame`: "-----BEGIN " or "-----END ".
std::string TypeIn(absl::string_view line, absl::string_view frame = "-----BEGIN ") {
  const bool is_framed = absl::ConsumePrefix(&line, frame) && absl::ConsumeSuffix(&line, "-----");
  return is_framed && line.find("-----") == absl::string_view::npos ? std::string(line) : "";
}

void Decode(PemBlock& block) {
  const BioPtr source(BIO_new_mem_buf(block.text.data(), static_cast<int>(block.text.size())));
  char *name = nullptr, *header = nullptr;
  unsigned char* data = nullptr;
  long size = 0;
  if (PEM_read_bio(source.get(), &name, &header, &data, &size) == 1) {
    block.der.assign(reinterpret_cast<const char*>(data), static_cast<size_t>(size));
  } else {
    const bool is_cut = ERR_GET_REASON(ERR_peek_last_error()) == PEM_R_BAD_END_LINE;
    block.damage = is_cut ? "its END line is missing" : "its text is not base64";
    ERR_clear_error();
  }
  OPENSSL_free(name);
  OPENSSL_free(header);
  OPENSSL_free(data);
}

// OpenSSL gets one block at a time, or a block that is cut off would take the next one with it.
// ETCD: a block may have empty lines.
std::vector<PemBlock> ReadPem(std::string_view text) {
  std::vector<PemBlock> blocks;
  bool is_open = false;
  for (const auto& [line, number] : PemLines(text)) {
    if (std::string type = TypeIn(line); !type.empty()) {
      blocks.push_back({std::move(type), number});
      is_open = true;
    }
    if (is_open) base::StrAppend(&blocks.back().text, line, "\n");
    if (std::string type = TypeIn(line, "-----END "); !type.empty() && !std::exchange(is_open, false))
      blocks.push_back({.type = std::move(type), .line = number, .damage = "its BEGIN line is missing"});
  }
  for (PemBlock& block : blocks) {
    if (block.damage.empty()) Decode(block);
  }
  return blocks;
}

// What a text has, for an error message.
std::string DescribePem(std::string_view text) {
  std::set<std::string> types;
  for (const PemBlock& block : ReadPem(text)) types.insert(block.type);
  if (!types.empty()) return base::StrCat("it has only: ", absl::StrJoin(types, ", "));
  return "no line begins with -----BEGIN; convert DER to PEM, or decode a file that is all base64";
}

bool IsCertificateBlock(const PemBlock& block) {
  return block.type == "CERTIFICATE" || block.type == "X509 CERTIFICATE" ||
         block.type == "TRUSTED CERTIFICATE";
}

bool IsKeyBlock(const PemBlock& block) {
  return block.type.ends_with("PRIVATE KEY");
}

template <typename T>
T* FromDer(std::string_view der, T* (*decode)(T**, const unsigned char**, long)) {
  const auto* bytes = reinterpret_cast<const unsigned char*>(der.data());
  return decode(nullptr, &bytes, static_cast<long>(der.size()));
}

// OpenSSL's form TRUSTED CERTIFICATE can limit the usages for which a CA counts.
bool IsTrustedFor(X509* certificate, int usage) {
  const auto has_usage = [usage](const STACK_OF(ASN1_OBJECT) * list) {
    for (int i = 0; i < sk_ASN1_OBJECT_num(list); ++i) {
      const int listed = OBJ_obj2nid(sk_ASN1_OBJECT_value(list, i));
      if (listed == usage || listed == NID_anyExtendedKeyUsage) return true;
    }
    return false;
  };
  const STACK_OF(ASN1_OBJECT)* trusted = X509_get0_trust_objects(certificate);
  return !has_usage(X509_get0_reject_objects(certificate)) && (trusted == nullptr || has_usage(trusted));
}

absl::StatusOr<Certificate> CertificateOf(const PemBlock& block) {
  if (!block.damage.empty()) return absl::InvalidArgumentError(block.damage);
  if (block.type != "TRUSTED CERTIFICATE") return ParseCertificate(X509Ptr(FromDer(block.der, d2i_X509)));
  absl::StatusOr<Certificate> certificate = ParseCertificate(X509Ptr(FromDer(block.der, d2i_X509_AUX)));
  if (!certificate.ok()) return certificate;
  certificate->for_servers =
      certificate->for_servers && IsTrustedFor(certificate->x509.get(), NID_server_auth);
  certificate->for_clients =
      certificate->for_clients && IsTrustedFor(certificate->x509.get(), NID_client_auth);
  return certificate;
}

std::string BlockProblem(const PemBlock& block, std::string_view why) {
  return base::StrCat("the ", block.type, " in line ", block.line, " cannot be used: ", why);
}

absl::StatusOr<KeyPtr> ReadKey(PemInput input) {
  const std::vector<PemBlock> blocks = ReadPem(input.text);
  const auto block = std::ranges::find_if(blocks, IsKeyBlock);
  if (block == blocks.end())
    return Unusable(input.name, "no private key in PEM form (", DescribePem(input.text), ")");
  if (block->type.starts_with("ENCRYPTED ") || block->text.find(",ENCRYPTED\n") != std::string::npos)
    return Unusable(input.name, "the key is encrypted; decrypt it with `openssl pkey`");
  if (!block->damage.empty()) return Unusable(input.name, BlockProblem(*block, block->damage));
  KeyPtr key(FromDer(block->der, d2i_AutoPrivateKey));
  if (key == nullptr)
    return Unusable(input.name, BlockProblem(*block, "it is not in PKCS #1, PKCS #8 or SEC 1 form"));
  ERR_clear_error();
  return key;
}

absl::Status CheckFirstCertificate(PemInput certificate, PemInput key) {
  const std::vector<PemBlock> blocks = ReadPem(certificate.text);
  const auto first = std::ranges::find_if(blocks, IsCertificateBlock);
  if (first == blocks.end()) {
    const bool swapped =
        std::ranges::any_of(blocks, IsKeyBlock) && std::ranges::any_of(ReadPem(key.text), IsCertificateBlock);
    return Unusable(certificate.name, "no certificate in PEM form (", DescribePem(certificate.text), ")",
                    swapped ? "; the certificate and the key are swapped" : "");
  }
  const absl::StatusOr<Certificate> parsed = CertificateOf(*first);
  const std::string problem = parsed.ok() ? parsed->key_problem : std::string(parsed.status().message());
  return problem.empty() ? absl::OkStatus() : Unusable(certificate.name, BlockProblem(*first, problem));
}

}  // namespace

absl::StatusOr<std::string> ReadTlsFile(const std::string& path) {
  absl::StatusOr<std::string> text = base::ReadUserFile(path, kMaxTlsFileBytes);
  if (text.ok() && !text->empty()) return text;
  const int error = base::ErrnoOf(text.status());
  if (error == EFBIG) return Unusable(path, "the file is too large");
  if (error == 0 || error == EISDIR) return Unusable(path, "the file is empty or cannot be read");
  // The text is that of Go.
  return Unusable(base::StrCat("open ", path),
                  error == ENOENT ? "no such file or directory" : strerror(error));
}

absl::Status CheckPemText(PemInput input) {
  if (input.text.find('\0') != std::string_view::npos)
    return Unusable(
        input.name,
        "not PEM text: it has a zero byte; save UTF-16 as UTF-8, or convert DER or PKCS #12 to PEM");
  int previous = 0;
  for (const auto& [line, number] : PemLines(input.text)) {
    // Other text may stand between an END and the next BEGIN, such as the two characters \n of a script.
    const bool follows_end = std::exchange(previous, number) == number;
    const bool is_frame = follows_end || absl::StartsWith(absl::StripLeadingAsciiWhitespace(line), "-----");
    if (is_frame && absl::StrContains(line, "-----BEGIN ") && TypeIn(line).empty()) {
      return Unusable(
          input.name, "line ", number,
          ": -----BEGIN needs a line of its own; remove the indentation, and end each line with LF or CRLF");
    }
  }
  return absl::OkStatus();
}

Bundle ReadBundle(PemInput input) {
  Bundle bundle;
  std::set<std::string> seen;
  for (const PemBlock& block : ReadPem(input.text)) {
    if (!IsCertificateBlock(block) || (block.damage.empty() && !seen.insert(block.der).second)) continue;
    absl::StatusOr<Certificate> certificate = CertificateOf(block);
    if (certificate.ok()) {
      bundle.certificates.push_back(*std::move(certificate));
    } else {
      bundle.skipped.push_back(base::StrCat(
          input.name, ": ", BlockProblem(block, base::FromAbsl(certificate.status().message()))));
    }
  }
  return bundle;
}

absl::StatusOr<Bundle> ReadCas(PemInput input) {
  if (absl::Status whole = CheckPemText(input); !whole.ok()) return whole;
  Bundle bundle = ReadBundle(input);
  if (!bundle.certificates.empty()) return bundle;
  if (!bundle.skipped.empty()) return absl::InvalidArgumentError(bundle.skipped.front());
  return Unusable(input.name, "no certificates in PEM form (", DescribePem(input.text), ")");
}

absl::StatusOr<KeyPair> ReadKeyPair(PemInput certificate, PemInput key) {
  for (const PemInput input : {certificate, key}) {
    if (absl::Status whole = CheckPemText(input); !whole.ok()) return whole;
  }
  Bundle bundle = ReadBundle(certificate);
  absl::StatusOr<KeyPtr> private_key = ReadKey(key);
  const std::vector<Certificate>& chain = bundle.certificates;
  const auto owner = std::ranges::find_if(chain, [&](const Certificate& one) {
    return private_key.ok() && one.key_problem.empty() &&
           X509_check_private_key(one.x509.get(), private_key->get()) == 1;
  });
  if (owner != chain.end() && owner == chain.begin())
    return KeyPair{std::move(bundle), *std::move(private_key)};
  if (absl::Status usable = CheckFirstCertificate(certificate, key); !usable.ok()) return usable;
  if (!private_key.ok()) return private_key.status();
  return Unusable(key.name, "no key of the certificate in ", certificate.name,
                  " (private key does not match public key)",
                  owner == chain.end() ? "" : "; the key's certificate must be the first in the file");
}

absl::StatusOr<KeyPair> ReadKeyPairFiles(const std::string& cert_file, const std::string& key_file) {
  const absl::StatusOr<std::string> certificate = ReadTlsFile(cert_file);
  if (!certificate.ok()) return certificate.status();
  const absl::StatusOr<std::string> key = ReadTlsFile(key_file);
  if (!key.ok()) return key.status();
  return ReadKeyPair({cert_file, *certificate}, {key_file, *key});
}

absl::StatusOr<std::vector<CrlPtr>> ReadCrls(PemInput input) {
  std::vector<CrlPtr> lists;
  if (CrlPtr list(FromDer(input.text, d2i_X509_CRL)); list != nullptr) {
    lists.push_back(std::move(list));
    return lists;
  }
  const absl::Status whole = CheckPemText({"no revocation list in PEM or DER form", input.text});
  if (!whole.ok()) return Unusable(input.name, whole.message());
  for (const PemBlock& block : ReadPem(input.text)) {
    if (block.type != "X509 CRL") continue;
    if (lists.emplace_back(FromDer(block.der, d2i_X509_CRL)) == nullptr)
      return Unusable(input.name,
                      BlockProblem(block, block.damage.empty() ? "it is malformed" : block.damage));
  }
  ERR_clear_error();
  if (lists.empty()) return Unusable(input.name, "no revocation list in PEM or DER form");
  return lists;
}

std::string ToPem(const std::vector<Certificate>& certificates) {
  const BioPtr text(BIO_new(BIO_s_mem()));
  for (const Certificate& certificate : certificates) PEM_write_bio_X509(text.get(), certificate.x509.get());
  return TextOf(text.get());
}

std::string ServerCasToPem(Bundle cas) {
  std::erase_if(cas.certificates,
                [](const Certificate& ca) { return !IsTrustedFor(ca.x509.get(), NID_server_auth); });
  return ToPem(cas.certificates);
}

}  // namespace kvd::net::tls_internal
