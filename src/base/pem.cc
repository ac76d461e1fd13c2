#include "base/pem.h"

#include <algorithm>
#include <set>

#include "absl/strings/ascii.h"
#include "absl/strings/escaping.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_split.h"
#include "base/strings.h"
#include "base/user_text.h"

namespace kvd::base {
namespace {

constexpr std::string_view kPemBegin = "-----BEGIN ";
constexpr std::string_view kPemDashes = "-----";

bool EndsWithLineStart(std::string_view before) {
  const size_t last = before.find_last_not_of(" \t");
  return last == std::string_view::npos || before[last] == '\n';
}

void DecodeBody(std::string_view body, PemBlock& block) {
  std::string base64;
  for (const absl::string_view line : absl::StrSplit(ToAbsl(body), '\n')) {
    if (line.find(':') == absl::string_view::npos) {
      base64.append(line.data(), line.size());
    } else if (line.find("ENCRYPTED") != absl::string_view::npos) {
      block.encrypted = true;
    }
  }
  std::erase_if(base64, [](unsigned char c) { return absl::ascii_isspace(c); });
  if (!absl::Base64Unescape(base64, &block.der) || block.der.empty()) block.damage = "its text is not base64";
}

// `text` follows "-----BEGIN ". Returns how many of its bytes belong to the block; 0 if the block has no end.
size_t ReadBlock(std::string_view text, PemBlock& block) {
  block.type = text.substr(0, std::min(text.find(kPemDashes), text.find('\n')));
  block.encrypted = block.type.starts_with("ENCRYPTED ");
  const size_t body = block.type.size() + kPemDashes.size();
  const std::string end_line = StrCat("-----END ", block.type, kPemDashes);
  const size_t end = text.find(end_line, body);
  if (end == std::string_view::npos) {
    block.damage = "its END line is missing";
    return 0;
  }
  DecodeBody(text.substr(body, end - body), block);
  return end + end_line.size();
}

}  // namespace

std::vector<PemBlock> ReadPem(std::string_view text) {
  const std::string plain = DecodeAscii(text);
  const std::vector<absl::string_view> pieces = absl::StrSplit(plain, absl::ByString(ToAbsl(kPemBegin)));
  std::vector<PemBlock> blocks;
  int line = 1;
  bool at_line_start = true;
  for (size_t i = 0; i < pieces.size(); ++i) {
    const std::string_view piece = FromAbsl(pieces[i]);
    size_t used = 0;
    if (i > 0 && at_line_start) {
      blocks.emplace_back().line = line;
      used = ReadBlock(piece, blocks.back());
    }
    at_line_start = EndsWithLineStart(piece.substr(used));
    line += static_cast<int>(std::ranges::count(piece, '\n'));
  }
  return blocks;
}

std::string DescribePem(std::string_view text) {
  std::set<std::string> types;
  for (const PemBlock& block : ReadPem(text)) types.insert(block.type);
  if (!types.empty()) return StrCat("it has only: ", absl::StrJoin(types, ", "));
  if (text.empty()) return "it is empty";
  const bool binary = std::ranges::any_of(text, [](unsigned char c) { return c < '\t'; });
  if (text.front() == '\x30' && binary) return "it is in DER or PKCS #12 form; convert it to PEM";
  if (text.starts_with("LS0tLS1CRUdJTi"))
    return "it is PEM that was encoded with base64 once more; decode it";
  return "no line begins with -----BEGIN";
}

absl::StatusOr<std::string> NormalizePem(std::string_view text) {
  constexpr int kLineLength = 64;
  std::string plain;
  std::string problem;
  for (const PemBlock& block : ReadPem(text)) {
    if (block.encrypted || !block.damage.empty()) {
      problem = StrCat("line ", block.line, ": ", block.encrypted ? "it is encrypted" : block.damage);
      continue;
    }
    const std::string base64 = absl::Base64Escape(block.der);
    StrAppend(&plain, "-----BEGIN ", block.type, "-----\n",
              absl::StrJoin(absl::StrSplit(base64, absl::ByLength(kLineLength)), "\n"), "\n-----END ",
              block.type, "-----\n");
  }
  if (!plain.empty()) return plain;
  return absl::InvalidArgumentError(problem.empty() ? DescribePem(text) : problem);
}

}  // namespace kvd::base
