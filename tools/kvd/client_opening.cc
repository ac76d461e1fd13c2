#include "client_opening.h"

#include <algorithm>
#include <cstddef>
#include <cstdint>

namespace kvd::proxy {
namespace {

constexpr std::string_view kHttp2Preface = "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n";
constexpr size_t kFrameHeaderBytes = 9;  // three for the length, and then the type
constexpr char kHeadersFrame = 1;
constexpr char kTlsHandshake = 22;

}  // namespace

bool LooksLikeGrpc(std::string_view opening) {
  // In ALPN, each name follows its length.
  const auto has = [opening](std::string_view name) { return opening.find(name) != std::string_view::npos; };
  return opening.starts_with(kHttp2Preface) ||
         (opening.starts_with(kTlsHandshake) && has("\x02h2") && !has("\x08http/1.1"));
}

bool IsRepeatable(std::string_view opening) {
  if (!opening.starts_with(kHttp2Preface)) return false;
  opening.remove_prefix(kHttp2Preface.size());
  while (opening.size() >= kFrameHeaderBytes) {
    if (opening[3] == kHeadersFrame) return false;
    size_t length = 0;
    for (const char byte : opening.substr(0, 3)) length = length * 256 + static_cast<uint8_t>(byte);
    opening.remove_prefix(std::min(opening.size(), kFrameHeaderBytes + length));
  }
  return true;
}

}  // namespace kvd::proxy
