#include "net/http2_session.h"

#include <algorithm>
#include <string>
#include <utility>

#include "base/check.h"
#include "net/client_mark.h"
#include "net/http2_limits.h"

namespace kvd::net {
namespace {

// Nothing more is read while the socket is full, and a refusal or this many frames without data wait for it. They go
// before all data, so large responses do not cause that. A client that does not read would otherwise let them pile up.
constexpr size_t kCongestedFrames = 10'000;
// How long a client may take to answer the ping after the first GOAWAY.
constexpr base::Nanos kDrainNoticeTime = std::chrono::seconds(1);
constexpr uint8_t kDrainPing[8] = {'k', 'v', 'd', ' ', 'e', 'n', 'd', 's'};

std::string_view View(const uint8_t* data, size_t size) {
  return {reinterpret_cast<const char*>(data), size};
}

nghttp2_option* Options() {
  static nghttp2_option* const options = [] {
    nghttp2_option* made;
    KVD_CHECK(nghttp2_option_new(&made) == 0, "out of memory");
    nghttp2_option_set_no_auto_window_update(made, 1);
    nghttp2_option_set_no_closed_streams(made, 1);
    // Turns off nghttp2's checks of requests. Clients written in Go send a whole URL as :authority if that
    // was their configured address, and nghttp2 would reset such streams. FrameReceived checks what is
    // needed.
    nghttp2_option_set_no_http_messaging(made, 1);
    SetHttp2Limits(made);
    return made;
  }();
  return options;
}

}  // namespace

// The callbacks of nghttp2.
struct Http2Callbacks {
  // Returns null if there is no such stream.
  static Http2Stream* StreamOf(Http2Session& session, int32_t id) {
    if (session.received_stream_ != nullptr && session.received_stream_->id() == id) {
      return session.received_stream_;
    }
    return static_cast<Http2Stream*>(nghttp2_session_get_stream_user_data(session.frames_, id));
  }

  static ssize_t Send(nghttp2_session*, const uint8_t* data, size_t length, int, void* user) {
    OutBuffer& out = *static_cast<Http2Session*>(user)->out_;
    if (out.size() >= Session::kOutputBytes) return NGHTTP2_ERR_WOULDBLOCK;
    out.AppendCopy(View(data, length));
    return static_cast<ssize_t>(length);
  }

  static int SendData(nghttp2_session*, nghttp2_frame*, const uint8_t* header, size_t length,
                      nghttp2_data_source* source, void* user) {
    const auto* session = static_cast<Http2Session*>(user);
    OutBuffer& out = *session->out_;
    if (out.size() >= session->output_bytes_) return NGHTTP2_ERR_WOULDBLOCK;
    out.AppendCopy(View(header, 9));
    static_cast<Http2Stream*>(source->ptr)->MoveOut(out, length);
    return 0;
  }

  static int BeginHeaders(nghttp2_session* frames, const nghttp2_frame* frame, void* user) {
    if (frame->hd.type != NGHTTP2_HEADERS || frame->headers.cat != NGHTTP2_HCAT_REQUEST) return 0;
    auto* session = static_cast<Http2Session*>(user);
    // nghttp2 takes new streams until a GOAWAY has been sent. The client would repeat such a call after its effect.
    if (frame->hd.stream_id > session->last_stream_) return 0;
    Http2Stream* stream = Http2Stream::New(*session, frame->hd.stream_id);
    stream->previous_ = nullptr;
    stream->next_ = session->streams_;
    if (stream->next_ != nullptr) stream->next_->previous_ = stream;
    session->streams_ = stream;
    session->received_stream_ = stream;
    ++session->stream_count_;
    nghttp2_session_set_stream_user_data(frames, frame->hd.stream_id, stream);
    return 0;
  }

  static int Header(nghttp2_session* frames, const nghttp2_frame* frame, const uint8_t* name,
                    size_t name_size, const uint8_t* value, size_t value_size, uint8_t, void* user) {
    // Trailers of a request are ignored.
    if (frame->hd.type != NGHTTP2_HEADERS || frame->headers.cat != NGHTTP2_HCAT_REQUEST) return 0;
    auto* session = static_cast<Http2Session*>(user);
    Http2Stream* stream = StreamOf(*session, frame->hd.stream_id);
    if (stream == nullptr || stream->OnHeader(View(name, name_size), View(value, value_size))) return 0;
    nghttp2_submit_rst_stream(frames, NGHTTP2_FLAG_NONE, frame->hd.stream_id, NGHTTP2_FRAME_SIZE_ERROR);
    return NGHTTP2_ERR_TEMPORAL_CALLBACK_FAILURE;
  }

  static int FrameReceived(nghttp2_session* frames, const nghttp2_frame* frame, void* user) {
    auto* session = static_cast<Http2Session*>(user);
    switch (frame->hd.type) {
      case NGHTTP2_HEADERS:
      case NGHTTP2_DATA: {
        Http2Stream* stream = StreamOf(*session, frame->hd.stream_id);
        if (stream == nullptr) return 0;
        if (frame->hd.type == NGHTTP2_HEADERS && frame->headers.cat == NGHTTP2_HCAT_REQUEST) {
          if (!stream->names_a_request()) {
            nghttp2_submit_rst_stream(frames, NGHTTP2_FLAG_NONE, frame->hd.stream_id, NGHTTP2_PROTOCOL_ERROR);
            return 0;
          }
          stream->OnRequest();
        }
        if ((frame->hd.flags & NGHTTP2_FLAG_END_STREAM) != 0) stream->OnRequestEnd();
        return 0;
      }
      case NGHTTP2_PING:
        session->OnPing(*frame);
        return 0;
      case NGHTTP2_SETTINGS:
        if (!session->established_) {
          if (session->shunned()) return NGHTTP2_ERR_CALLBACK_FAILURE;
          session->established_ = true;
          session->connection_.Established();
        }
        return 0;
      default:
        return 0;
    }
  }

  static int DataChunk(nghttp2_session* frames, uint8_t, int32_t id, const uint8_t* data, size_t size,
                       void* user) {
    auto* session = static_cast<Http2Session*>(user);
    session->received_bytes_ += size;
    if (session->MayReceive()) {
      nghttp2_session_consume_connection(frames, size);
    } else {
      session->withheld_bytes_ += size;  // the client can only send what is left of its window
    }
    Http2Stream* stream = StreamOf(*session, id);
    if (stream != nullptr) stream->OnData(View(data, size));
    return 0;
  }

  static int FrameSent(nghttp2_session* frames, const nghttp2_frame* frame, void* user) {
    if (frame->hd.type != NGHTTP2_HEADERS && frame->hd.type != NGHTTP2_DATA) return 0;
    auto* session = static_cast<Http2Session*>(user);
    session->ping_policy_.OnSent();
    if ((frame->hd.flags & NGHTTP2_FLAG_END_STREAM) == 0) return 0;
    // The response is complete, but the request is not. Tell the client to stop sending.
    Http2Stream* stream = StreamOf(*session, frame->hd.stream_id);
    if (stream != nullptr && !stream->call_.request_ended) {
      nghttp2_submit_rst_stream(frames, NGHTTP2_FLAG_NONE, frame->hd.stream_id, NGHTTP2_NO_ERROR);
    }
    return 0;
  }

  static int StreamClosed(nghttp2_session*, int32_t id, uint32_t, void* user) {
    auto* session = static_cast<Http2Session*>(user);
    Http2Stream* stream = StreamOf(*session, id);
    if (stream != nullptr) Remove(*session, stream);
    return 0;
  }

  static void Remove(Http2Session& session, Http2Stream* stream) {
    if (stream->previous_ != nullptr) {
      stream->previous_->next_ = stream->next_;
    } else {
      session.streams_ = stream->next_;
    }
    if (stream->next_ != nullptr) stream->next_->previous_ = stream->previous_;
    stream->previous_ = stream->next_ = nullptr;
    if (session.received_stream_ == stream) session.received_stream_ = nullptr;
    --session.stream_count_;
    stream->OnClosed();  // defers its callbacks, which hold a reference
    stream->Unref();
  }

  static nghttp2_session_callbacks* Table() {
    static nghttp2_session_callbacks* const table = [] {
      nghttp2_session_callbacks* made;
      KVD_CHECK(nghttp2_session_callbacks_new(&made) == 0, "out of memory");
      nghttp2_session_callbacks_set_send_callback(made, Send);
      nghttp2_session_callbacks_set_send_data_callback(made, SendData);
      nghttp2_session_callbacks_set_on_begin_headers_callback(made, BeginHeaders);
      nghttp2_session_callbacks_set_on_header_callback(made, Header);
      nghttp2_session_callbacks_set_on_frame_recv_callback(made, FrameReceived);
      nghttp2_session_callbacks_set_on_data_chunk_recv_callback(made, DataChunk);
      nghttp2_session_callbacks_set_on_frame_send_callback(made, FrameSent);
      nghttp2_session_callbacks_set_on_stream_close_callback(made, StreamClosed);
      return made;
    }();
    return table;
  }
};

std::unique_ptr<Session> NewHttp2Session(Connection& connection) {
  return std::make_unique<Http2Session>(connection);
}

Http2Session::Http2Session(Connection& connection)
    : connection_(connection),
      unsent_(options().max_unsent_bytes, connection.memory()),
      ping_policy_(options().keepalive_min_time, options().keepalive_permit_without_stream),
      last_received_(connection.thread().Now()) {
  int result = nghttp2_session_server_new2(&frames_, Http2Callbacks::Table(), this, Options());
  KVD_CHECK(result == 0, "out of memory");
  const FrontDoorOptions& o = options();
  nghttp2_settings_entry settings[4] = {
      // Only then does every version of nghttp2 send responses in the same order (Http2Response::ShareConnection).
      {NGHTTP2_SETTINGS_NO_RFC7540_PRIORITIES, 1},
      {NGHTTP2_SETTINGS_INITIAL_WINDOW_SIZE, o.stream_window_bytes},
      {NGHTTP2_SETTINGS_MAX_HEADER_LIST_SIZE, o.max_header_list_bytes},
      {NGHTTP2_SETTINGS_MAX_CONCURRENT_STREAMS, o.max_concurrent_streams},
  };
  nghttp2_submit_settings(frames_, NGHTTP2_FLAG_NONE, settings,
                          o.max_concurrent_streams == UINT32_MAX ? 3 : 4);
  nghttp2_session_set_local_window_size(frames_, NGHTTP2_FLAG_NONE, 0,
                                        static_cast<int32_t>(o.connection_window_bytes));
  ArmKeepalive();
}

Http2Session::~Http2Session() {
  nghttp2_session_del(frames_);
}

Session::After Http2Session::Receive(std::string_view data) {
  last_received_ = turn_begun_ = connection_.thread().Now();
  // The next ping is due an interval from now, which may be before the timeout of the last one.
  if (std::exchange(keepalive_sent_, false) && draining_ == Draining::kNo) ArmKeepalive();
  ssize_t n = 0;
  while (n >= 0 && !data.empty()) {
    const std::string_view part = idle_frames_.Next(data);
    if (part.empty()) continue;
    n = nghttp2_session_mem_recv(frames_, reinterpret_cast<const uint8_t*>(part.data()), part.size());
  }
  RunDeferred();
  if (draining_ == Draining::kNoticeSeen) OnTimer();
  if (unfinished_streams_ > 0 && !late_timer_.armed()) {
    connection_.thread().Arm(late_timer_, last_received_ + options().request_timeout / 2);
  }
  if (n < 0)
    return After::kBroken;  // not HTTP/2, or an attack. For other errors nghttp2 has queued a GOAWAY.
  return going_away_ ? After::kClosing : After::kOpen;
}

void Http2Session::Produce(OutBuffer& out) {
  // The server's SETTINGS would make the connection ready, and the client's have yet to show who it is.
  if (!established_ && shunned()) return;
  out_ = &out;
  output_at_ = base::Nanos(0);
  output_bytes_ = connection_.output_bytes();
  if (nghttp2_session_send(frames_) != 0) going_away_ = true;
  out_ = nullptr;
  if (has_unsent_refusal_) has_unsent_refusal_ = nghttp2_session_get_outbound_queue_size(frames_) > 0;
  RunDeferred();
}

void Http2Session::RunDeferred() {
  std::vector<Http2Stream::Ref> due;
  while (!deferred_.empty()) {
    due.swap(deferred_);
    for (Http2Stream::Ref& stream : due) stream->RunCallbacks();
    due.clear();
  }
  UseRoom();
}

void Http2Session::UseRoom() {
  if (withheld_bytes_ > 0 && MayReceive()) {
    nghttp2_session_consume_connection(frames_, std::exchange(withheld_bytes_, 0));
    OutputReady();
  }
  while (HasTurn()) {
    const Http2Stream::Ref stream(unsent_.TakeNext());
    if (stream.get() == nullptr) return;
    stream->OnRoom();
    memory().Settle();
  }
}

void Http2Session::BeginTurn() {
  turn_bytes_ = 0;
  turn_begun_ = connection_.thread().Now();
  RunDeferred();
}

ConnectionLoad Http2Session::load() const {
  const size_t huge = unsent_.bytes(SizeClass::kHuge);
  return {.held = {.requests = input_bytes_[0] + input_bytes_[1],
                   .responses = unsent_.bytes() - huge,
                   .other = huge + pinned_bytes_},
          .waiting = waiting_bytes_ + kFrameBytes * nghttp2_session_get_outbound_queue_size(frames_)};
}

bool Http2Session::FindStalledStream() {
  bool found = false;
  for (Http2Stream* stream = streams_; stream != nullptr; stream = stream->next_) {
    // Other responses have an end, and a client may read a burst of them one after the other.
    if (stream->call_.kind == CallKind::kLasting) found |= stream->response_.StaysStalled();
  }
  return found;
}

void Http2Session::EndLateRequests() {
  const base::Nanos now = connection_.thread().Now();
  for (Http2Stream* stream = streams_; stream != nullptr; stream = stream->next_) stream->EndIfLate(now);
  if (unfinished_streams_ == 0) return;
  connection_.thread().Arm(late_timer_, now + options().request_timeout / 2);
  if (now - last_received_ >= options().request_timeout / 4) return;
  // A request is still arriving. After 10 s without input, a gRPC client would send a ping, which waits behind the
  // request, and give the connection up.
  nghttp2_submit_ping(frames_, NGHTTP2_FLAG_NONE, nullptr);
  connection_.OutputReady();
}

bool Http2Session::finished() const {
  if (nghttp2_session_want_write(frames_) != 0) return false;
  return nghttp2_session_want_read(frames_) == 0 || (draining_ == Draining::kFinal && stream_count_ == 0);
}

bool Http2Session::congested(bool blocked) const {
  return blocked &&
         (has_unsent_refusal_ || nghttp2_session_get_outbound_queue_size(frames_) > kCongestedFrames);
}

void Http2Session::OnPing(const nghttp2_frame& frame) {
  if ((frame.hd.flags & NGHTTP2_FLAG_ACK) != 0) {
    if (draining_ == Draining::kNoticeSent && View(frame.ping.opaque_data, 8) == View(kDrainPing, 8)) {
      draining_ = Draining::kNoticeSeen;
    }
    return;
  }
  // etcd serves such a port with Go's HTTP server, which has no limit for pings.
  if (connection_.secure() && connection_.listen().http) return;
  if (!ping_policy_.OnPing(connection_.thread().Now(), stream_count_ > 0)) {
    SendAway(NGHTTP2_ENHANCE_YOUR_CALM, "too_many_pings");
  }
}

void Http2Session::SendAway(uint32_t error, std::string_view why) {
  SubmitGoAway(error, why);
  going_away_ = true;
}

void Http2Session::SubmitGoAway(uint32_t error, std::string_view why) {
  last_stream_ = std::min(last_stream_, nghttp2_session_get_last_proc_stream_id(frames_));
  nghttp2_submit_goaway(frames_, NGHTTP2_FLAG_NONE, last_stream_, error,
                        reinterpret_cast<const uint8_t*>(why.data()), why.size());
}

void Http2Session::ArmKeepalive() {
  if (options().keepalive_interval <= base::Nanos(0) || options().keepalive_timeout <= base::Nanos(0)) return;
  connection_.thread().Arm(*this, last_received_ + options().keepalive_interval);
}

void Http2Session::OnTimer() {
  if (draining_ == Draining::kNoticeSent || draining_ == Draining::kNoticeSeen) {
    draining_ = Draining::kFinal;
    Disarm();
    SubmitGoAway(NGHTTP2_NO_ERROR, "");
    connection_.OutputReady();
    return;
  }
  if (draining_ == Draining::kFinal) return;
  if (keepalive_sent_) {
    connection_.Close();  // and with it this session
    return;
  }
  base::Nanos now = connection_.thread().Now();
  if (now < last_received_ + options().keepalive_interval) {
    ArmKeepalive();
    return;
  }
  keepalive_sent_ = true;
  nghttp2_submit_ping(frames_, NGHTTP2_FLAG_NONE, nullptr);
  connection_.OutputReady();
  connection_.thread().Arm(*this, now + options().keepalive_timeout);
}

void Http2Session::Drain() {
  if (draining_ != Draining::kNo) return;
  draining_ = Draining::kNoticeSent;
  nghttp2_submit_shutdown_notice(frames_);
  nghttp2_submit_ping(frames_, NGHTTP2_FLAG_NONE, kDrainPing);
  const bool repeats = nghttp2_session_get_remote_settings(frames_, NGHTTP2_SETTINGS_MAX_HEADER_LIST_SIZE) ==
                       kRepeatsCallsMark;
  connection_.thread().Arm(*this, connection_.thread().Now() + (repeats ? base::Nanos(0) : kDrainNoticeTime));
}

bool Http2Session::shunned() const {
  return connection_.config().shuns_grpc.load(std::memory_order_relaxed) && connection_.listen().grpc &&
         nghttp2_session_get_remote_settings(frames_, NGHTTP2_SETTINGS_MAX_HEADER_LIST_SIZE) !=
             kFailsOverMark;
}

bool Http2Session::busy() const {
  if (draining_ != Draining::kFinal) return true;
  for (const Http2Stream* stream = streams_; stream != nullptr; stream = stream->next_) {
    if (!stream->call_.bidi || !stream->response_.finishing()) return true;
  }
  return false;
}

void Http2Session::Lost() {
  Disarm();
  withheld_bytes_ = 0;
  late_timer_.Disarm();
  while (streams_ != nullptr) {
    Http2Stream* stream = streams_;
    nghttp2_session_set_stream_user_data(frames_, stream->id(), nullptr);
    Http2Callbacks::Remove(*this, stream);
  }
  RunDeferred();
}

}  // namespace kvd::net
