// The response on one HTTP/2 stream: its head, the data that wait for the client's window, and its status. It
// reports their sizes to the session. It knows nothing of the request or of the handler.
//
// Threads: the connection's I/O thread. Ownership: borrows the session from Open to Detach. It is used for one call
// after the other, and keeps its buffer.
#pragma once

#include <nghttp2/nghttp2.h>

#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "net/http_call.h"
#include "net/method_stats.h"
#include "net/out_buffer.h"
#include "net/response_inbox.h"
#include "net/unsent_responses.h"

namespace kvd::net {

class Http2Session;

class Http2Response {
 public:
  // nghttp2 gets `provider` for the data, which must call Provide and MoveOut.
  void Open(Http2Session& session, int32_t stream_id, nghttp2_data_provider provider);
  // The stream is closed. Drops the data that are not sent. Of the functions that send, only Close, HttpHead, HttpBody
  // and HttpEnd may follow, and they do nothing.
  void Detach();
  // Prepares it for the next Open. Returns the bytes of the buffer that it keeps.
  size_t Reset();

  // A response counts among the small ones, whose limit every call waits for. These two let it count in another class, and
  // CountBySize also in the larger ones when it grows.
  void CountAsStream() { SetSizeClass(SizeClass::kStream); }
  void CountBySize(SizeClass at_least);
  // From now on `stats` counts the messages.
  void CountIn(MethodStats::Cell* stats) { state_.stats = stats; }
  SizeClass size_class() const { return state_.size_class; }
  // As UnaryCall::Expect.
  void Expect(size_t bytes);

  // Nothing more will be added.
  bool finishing() const { return state_.finishing; }
  bool has_unsent_data() const { return !out_.empty() || !state_.to_make.empty(); }
  StatusCode status() const { return state_.status; }
  size_t sent_bytes() const { return state_.sent_bytes; }  // of messages, without prefixes

  // --- gRPC. ---
  // The whole response to a unary call.
  void Reply(Message message);
  // One message of `bytes`, which AddToMessage then brings. Flush sends what was added.
  void BeginMessage(uint64_t bytes);
  // False, without a change, if the message would become too long. The response is finishing with its last byte.
  bool AddToMessage(Message part);
  uint64_t missing_bytes() const { return state_.missing_bytes; }
  // Messages of a stream.
  void Add(ResponsePart part);
  void Flush();
  // Ends the call with a status, after the data.
  void Close(StatusCode code, std::string_view text);
  void SubmitTrailersOnly(StatusCode code, std::string_view text, const char* http_status);
  // Resets the stream, so the queued data are not sent. `code` is only for the statistics.
  void CutShort(StatusCode code, uint32_t error);

  // --- Plain HTTP, as in HttpSink. `without_body`: the request was HEAD. ---
  void HttpHead(HttpResponse response, bool whole, bool without_body);
  void HttpBody(Message part);
  void HttpEnd();
  // Sends the status 100, before HttpHead.
  void HttpContinue();

  // The data source of nghttp2. Provide says how much can be sent now, up to `length`; MoveOut then moves it
  // to the connection's output.
  ssize_t Provide(size_t length, uint32_t* flags);
  void MoveOut(OutBuffer& out, size_t length);
  // After Provide has returned NGHTTP2_ERR_DEFERRED: the memory that it lacks for the next messages, or 0.
  // OnMemory makes them.
  size_t lacked_bytes() const;
  void OnMemory();
  // Whether data wait for the stream's own window, as at the last call, and none were sent in between.
  bool StaysStalled();

 private:
  void Recount();
  void SetFinishing();
  void SetSizeClass(SizeClass size);
  void ShareConnection();
  void Enqueue(Message message, bool framed);
  void EnqueuePrefix(uint64_t message_bytes);
  void EnqueueMessage(ResponsePart& part);
  void PullMessages();
  void SubmitGrpcHead();
  void SubmitTrailers();
  void Wake();
  void CountSent(size_t messages, size_t bytes);
  void CountSentPart(const Message& part, bool single);

  Http2Session* session_ = nullptr;  // null once the stream is closed
  int32_t id_ = 0;
  nghttp2_data_provider provider_{};
  OutBuffer out_;  // the data that are ready to be sent

  // Reset replaces it as a whole, so a new field needs no line there.
  struct State {
    MethodStats::Cell* stats = nullptr;
    size_t sent_bytes = 0;
    size_t expected_bytes = 0;
    uint64_t missing_bytes = 0;  // of the message that BeginMessage has announced
    // The response continues after out_ with to_make[made], to_make[made + 1], ...
    std::vector<ResponsePart> to_make;
    size_t made = 0;
    size_t to_make_bytes = 0;
    size_t shared_bytes = 0;  // the part of to_make_bytes that sources produce
    // What the session counts: all data that wait for the client, the memory of out_ or of what is expected, and the
    // remaining memory. A stream may wait for the second kind to be sent, so that has nothing of to_make.
    size_t waiting_bytes = 0;
    size_t counted_bytes = 0;
    size_t pinned_bytes = 0;
    SizeClass size_class = SizeClass::kSmall;
    bool counts_by_size = false;
    bool lacks_memory = false;  // so to_make does not wait for the client
    bool was_stalled = false;   // see StaysStalled
    bool is_http = false;
    bool head_sent = false;
    bool deferred = false;  // nghttp2 asks for data again only after nghttp2_session_resume_data
    bool finishing = false;
    StatusCode status = StatusCode::kOk;
    std::string status_text;
  };
  State state_;
};

}  // namespace kvd::net
