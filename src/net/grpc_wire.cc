#include "net/grpc_wire.h"

#include <zlib.h>

#include <algorithm>

#include "base/bytes.h"
#include "base/check.h"
#include "base/strings.h"

namespace kvd::net {
namespace {
// A message's buffer is allocated at once up to this size, and kept for the next message. Larger buffers grow
// with the data.
constexpr size_t kKeptMessageBytes = size_t{64} * 1024;
// The buffer of an incomplete message is at most this many times as large as what has arrived.
constexpr size_t kGrowth = 4;
}  // namespace

void StoreGrpcPrefix(char* prefix, uint32_t size) {
  prefix[0] = 0;
  base::StoreBigEndian32(prefix + 1, size);
}

std::vector<std::string> SplitMessages(std::string_view framed) {
  MessageAssembler assembler;
  assembler.Reset(UINT32_MAX);
  std::vector<std::string> messages;
  while (!framed.empty()) {
    KVD_CHECK(assembler.Feed(&framed) == MessageAssembler::Next::kMessage, "whole messages are written");
    messages.push_back(assembler.message());
  }
  return messages;
}

bool IsGrpcContentType(std::string_view content_type) {
  constexpr std::string_view kBase = "application/grpc";
  if (content_type.substr(0, kBase.size()) != kBase) return false;
  if (content_type.size() == kBase.size()) return true;
  char next = content_type[kBase.size()];
  return next == '+' || next == ';' || next == ' ';
}

std::optional<base::Nanos> ParseGrpcTimeout(std::string_view value) {
  if (value.size() < 2 || value.size() > 9) return std::nullopt;
  int64_t amount = 0;
  for (char c : value.substr(0, value.size() - 1)) {
    if (c < '0' || c > '9') return std::nullopt;
    amount = amount * 10 + (c - '0');
  }
  int64_t unit;
  switch (value.back()) {
    case 'H':
      unit = 3'600'000'000'000;
      break;
    case 'M':
      unit = 60'000'000'000;
      break;
    case 'S':
      unit = 1'000'000'000;
      break;
    case 'm':
      unit = 1'000'000;
      break;
    case 'u':
      unit = 1'000;
      break;
    case 'n':
      unit = 1;
      break;
    default:
      return std::nullopt;
  }
  if (amount > INT64_MAX / unit) return base::Nanos::max();
  return base::Nanos(amount * unit);
}

std::string PercentEncode(std::string_view text) {
  constexpr char kHex[] = "0123456789ABCDEF";
  std::string encoded;
  encoded.reserve(std::min(text.size(), kMaxErrorBytes));
  size_t whole = 0;  // the length of `encoded` up to the last character
  for (char c : text) {
    const bool continues = (static_cast<unsigned char>(c) & 0xc0) == 0x80;  // in UTF-8
    if (!continues) whole = encoded.size();
    if (encoded.size() + 3 > kMaxErrorBytes) {
      encoded.resize(whole);
      break;
    }
    if (c >= ' ' && c <= '~' && c != '%') {
      encoded += c;
    } else {
      auto byte = static_cast<unsigned char>(c);
      encoded += '%';
      encoded += kHex[byte >> 4];
      encoded += kHex[byte & 15];
    }
  }
  return encoded;
}

void MessageAssembler::Reset(uint32_t max_message_bytes) {
  max_bytes_ = max_message_bytes;
  gzip_ = false;
  prefix_have_ = 0;
  size_ = 0;
  taken_ = false;
  message_.clear();
  if (message_.capacity() > kKeptMessageBytes) message_.shrink_to_fit();
  error_code_ = StatusCode::kOk;
  error_.clear();
}

void MessageAssembler::DropMessage() {
  constexpr size_t kShortBytes = 1024;
  message_.clear();
  if (message_.capacity() > kShortBytes) message_.shrink_to_fit();
}

MessageAssembler::Next MessageAssembler::Fail(StatusCode code, std::string error) {
  error_code_ = code;
  error_ = std::move(error);
  return Next::kError;
}

MessageAssembler::Next MessageAssembler::CheckPrefix() {
  auto flag = static_cast<unsigned char>(prefix_[0]);
  size_ = base::LoadBigEndian32(prefix_ + 1);
  if (flag > 1) {
    return Fail(StatusCode::kInternal, base::StrCat("grpc: received unexpected payload format ", flag));
  }
  if (flag == 1 && !gzip_) {
    return Fail(StatusCode::kInternal, "grpc: compressed flag set with identity or empty encoding");
  }
  if (size_ > max_bytes_) {
    return Fail(StatusCode::kResourceExhausted,
                base::StrCat("grpc: received message larger than max (", size_, " vs. ", max_bytes_, ")"));
  }
  return Next::kMessage;
}

MessageAssembler::Next MessageAssembler::Feed(std::string_view* data) {
  if (error_code_ != StatusCode::kOk) return Next::kError;
  if (taken_) {
    taken_ = false;
    prefix_have_ = 0;
    message_.clear();
  }
  if (prefix_have_ < kGrpcPrefixBytes) {
    size_t n = std::min(kGrpcPrefixBytes - prefix_have_, data->size());
    std::copy_n(data->data(), n, prefix_ + prefix_have_);
    prefix_have_ += n;
    data->remove_prefix(n);
    if (prefix_have_ < kGrpcPrefixBytes) return Next::kNeedMore;
    if (CheckPrefix() == Next::kError) return Next::kError;
  }
  size_t n = std::min<size_t>(size_ - message_.size(), data->size());
  if (const size_t needed = message_.size() + n; needed > message_.capacity()) {
    // The prefix alone must not make the server allocate much memory. The string itself would grow beyond the message.
    std::string larger;
    larger.reserve(std::min<size_t>(size_, kGrowth * needed));
    message_.swap(larger.append(message_));
  }
  message_.append(data->data(), n);
  data->remove_prefix(n);
  if (message_.size() < size_) return Next::kNeedMore;
  if (prefix_[0] != 0 && Inflate() == Next::kError) return Next::kError;
  taken_ = true;
  prefix_have_ = 0;
  return Next::kMessage;
}

MessageAssembler::Next MessageAssembler::Inflate() {
  z_stream stream{};
  if (inflateInit2(&stream, 15 + 16) != Z_OK) return Fail(StatusCode::kInternal, "grpc: cannot decompress");
  stream.next_in = reinterpret_cast<Bytef*>(message_.data());
  stream.avail_in = static_cast<uInt>(message_.size());
  std::string plain;
  char chunk[16 * 1024];
  int result = Z_OK;
  while (result == Z_OK && plain.size() <= max_bytes_) {
    stream.next_out = reinterpret_cast<Bytef*>(chunk);
    stream.avail_out = sizeof chunk;
    result = inflate(&stream, Z_NO_FLUSH);
    if (result != Z_OK && result != Z_STREAM_END) break;
    plain.append(chunk, sizeof chunk - stream.avail_out);
  }
  inflateEnd(&stream);
  if (plain.size() > max_bytes_) {
    return Fail(StatusCode::kResourceExhausted,
                base::StrCat("grpc: received message after decompression larger than max (", plain.size(),
                             " vs. ", max_bytes_, ")"));
  }
  if (result != Z_STREAM_END) {
    return Fail(StatusCode::kInternal, "grpc: failed to decompress the received message: invalid gzip data");
  }
  message_ = std::move(plain);
  return Next::kMessage;
}

}  // namespace kvd::net
