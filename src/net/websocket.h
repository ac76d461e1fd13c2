// The server's end of a WebSocket (RFC 6455), without a socket. Boost.Beast makes the handshake and the frames, and
// responds to pings and to the client's close. Each message is a line of text, in both directions.
//
// Thread: the I/O thread of the connection. Ownership: borrows its host, which it calls no more once it is destroyed.
#pragma once

#include <cstddef>
#include <cstdint>
#include <memory>
#include <span>
#include <string>
#include <string_view>

#include "absl/status/statusor.h"
#include "net/http_call.h"

namespace kvd::net {

class IoThread;

class WebSocket {
 public:
  // Of these functions only OnSocketClosed may destroy the WebSocket.
  class Host {
   public:
    // Copies bytes of the client to `to` and returns their number. After 0, it is asked again at the next Continue.
    virtual size_t TakeSocketInput(std::span<char> to) = 0;
    // Bytes for the client.
    virtual void OnSocketOutput(std::string bytes) = 0;
    // The next part of the client's messages. A line feed follows each message.
    virtual void OnSocketText(std::string_view text) = 0;
    // The client has closed the WebSocket, has broken the protocol, or has sent too long a message.
    virtual void OnSocketClosed() = 0;

   protected:
    ~Host() = default;
  };

  // Gives the host the response to the handshake. `protocol`: the subprotocol that it names; may be empty.
  // Errors: kInvalidArgument, without any output.
  static absl::StatusOr<std::shared_ptr<WebSocket>> Accept(IoThread& thread, Host& host,
                                                           const HttpRequest& request,
                                                           std::string_view protocol,
                                                           uint64_t max_message_bytes);
  virtual ~WebSocket() = default;

  // Reads on. The host calls it when it may have input again.
  virtual void Continue() = 0;
  // Sends each complete line as a message, without its line feed. A line goes out in fragments if more than `most_held`
  // bytes of it would have to wait for its end.
  virtual void Write(std::string_view text, size_t most_held) = 0;
  // Sends the rest of the text, and closes the WebSocket. No other function may follow.
  virtual void Close() = 0;
  // Of a line that is not complete.
  virtual size_t held_bytes() const = 0;
};

}  // namespace kvd::net
