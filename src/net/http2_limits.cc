#include "net/http2_limits.h"

#include <cstddef>
#include <cstdint>

// Newer versions of nghttp2 have these. They are weak, because a program can run with a newer library than it was built with.
extern "C" {
[[gnu::weak]] void nghttp2_option_set_glitch_rate_limit(nghttp2_option*, uint64_t burst, uint64_t rate);
[[gnu::weak]] void nghttp2_option_set_max_outbound_queue_size(nghttp2_option*, size_t frames);
}

namespace kvd::net {

void SetHttp2Limits(nghttp2_option* options) {
  // A client may cancel any number of calls. At this limit nghttp2 would queue a GOAWAY and still take new streams, which
  // the client then sends again. Http2Session counts the memory of cancelled calls instead.
  nghttp2_option_set_stream_reset_rate_limit(options, UINT64_MAX, UINT64_MAX);
  // It also counts frames that cross a reset or a GOAWAY. They take no memory, and connections take turns.
  if (nghttp2_option_set_glitch_rate_limit != nullptr) {
    nghttp2_option_set_glitch_rate_limit(options, UINT64_MAX, UINT64_MAX);
  }
  // One read can bring thousands of calls. Http2Session::congested bounds their queue without an error.
  if (nghttp2_option_set_max_outbound_queue_size != nullptr) {
    nghttp2_option_set_max_outbound_queue_size(options, SIZE_MAX);
  }
  // A redirection repeats the path of its request in percent-encoding. A longer head would leave its stream without a response.
  nghttp2_option_set_max_send_header_block_length(options, size_t{1} << 20);

  // No right client reaches the others. nghttp2 takes no further stream of that connection.
  nghttp2_option_set_max_outbound_ack(options, 1000);  // unread replies to PING and SETTINGS
  nghttp2_option_set_max_settings(options, 32);        // in one frame; HTTP/2 has eight
  // Of 16 KiB each: twice FrontDoorOptions::max_header_list_bytes.
  nghttp2_option_set_max_continuations(options, 8);
}

}  // namespace kvd::net
