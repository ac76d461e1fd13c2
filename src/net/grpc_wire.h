// gRPC's encoding on top of HTTP/2: length prefixes, compression, timeouts and error texts.
//
// Thread-safety: the functions are pure; MessageAssembler is thread-compatible.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "base/clock.h"
#include "net/status_code.h"

namespace kvd::net {

inline constexpr size_t kGrpcPrefixBytes = 5;

// The prefix of an uncompressed message of `size` bytes.
void StoreGrpcPrefix(char* prefix, uint32_t size);

// "application/grpc", also with "+proto" or parameters.
bool IsGrpcContentType(std::string_view content_type);

// Parses a grpc-timeout header, for example "100m" for 100 ms. Returns nullopt if it is malformed.
std::optional<base::Nanos> ParseGrpcTimeout(std::string_view value);

// Encodes an error text for the grpc-message header: printable ASCII except '%' stays, other bytes become
// %XX. The result has at most kMaxErrorBytes, and ends with a whole character. Some texts repeat what the
// client has sent, and wait in memory until the client reads them.
inline constexpr size_t kMaxErrorBytes = 1024;
std::string PercentEncode(std::string_view text);

// The messages in `framed`. REQUIRES: `framed` has whole messages, each with its length prefix, without compression.
std::vector<std::string> SplitMessages(std::string_view framed);

// Splits the data of one stream into messages, and decompresses them if necessary.
class MessageAssembler {
 public:
  enum class Next { kNeedMore, kMessage, kError };

  void Reset(uint32_t max_message_bytes);
  // True if the grpc-encoding of the stream is gzip.
  void set_gzip(bool gzip) { gzip_ = gzip; }

  // Removes bytes from the front of `data` until a message is complete or `data` is empty. After kError,
  // which error_code() and error() explain, the rest of the stream cannot be read.
  Next Feed(std::string_view* data);
  // The complete message, valid until the next call of Feed.
  const std::string& message() const { return message_; }
  // Frees the complete message, unless it is short. A stream may be idle for days after it.
  void DropMessage();
  // True if a message has begun and is not complete.
  bool in_message() const { return prefix_have_ != 0; }

  StatusCode error_code() const { return error_code_; }
  const std::string& error() const { return error_; }

 private:
  Next Fail(StatusCode code, std::string error);
  Next CheckPrefix();
  Next Inflate();

  uint32_t max_bytes_ = 0;
  bool gzip_ = false;
  char prefix_[kGrpcPrefixBytes] = {};
  size_t prefix_have_ = 0;
  uint32_t size_ = 0;
  bool taken_ = false;  // message_ is complete and was returned; the next byte begins a new one
  std::string message_;
  StatusCode error_code_ = StatusCode::kOk;
  std::string error_;
};

}  // namespace kvd::net
