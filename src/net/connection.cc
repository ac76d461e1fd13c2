#include "net/connection.h"

#include <algorithm>
#include <utility>

#include "net/http1_session.h"
#include "net/http2_session.h"

namespace kvd::net {
namespace {

constexpr std::string_view kHttp2Preface = "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n";
// Limits of one wake-up, so that the thread's other connections are served soon.
constexpr int kReadsPerTurn = 4;
constexpr size_t kWriteBytesPerTurn = size_t{2} * 1024 * 1024;
constexpr int kMaxRanges = 64;
// While memory is short, a connection reads this much at a time, or the second figure if its socket is full. One read
// can bring a call for every 20 bytes, and even a refused call takes memory until its refusal is sent.
constexpr size_t kShortReadBytes = size_t{16} << 10;
constexpr size_t kBlockedReadBytes = 512;
// Time for the client to read the last bytes before the socket is closed.
constexpr base::Nanos kLingerTime = std::chrono::seconds(1);
// The same after each input of a client that sends while it reads. Socket buffers and proxies may hold megabytes for
// it. Longer than the usual intervals between pings.
constexpr base::Nanos kReaderSilence = std::chrono::seconds(75);
// Time to send the queued output after a fatal error.
constexpr base::Nanos kCloseTime = std::chrono::seconds(5);

// The connections of a thread use one buffer for their output in turn, so that an idle connection has none.
thread_local OutBuffer spare_output;

}  // namespace

Connection::Connection(std::shared_ptr<const ServerConfig> config, ListenOptions listen, IoThread& thread,
                       std::unique_ptr<Transport> transport, std::string peer,
                       std::function<void(Connection&)> on_closed)
    : config_(std::move(config)),
      listen_(listen),
      thread_(thread),
      transport_(std::move(transport)),
      peer_(std::make_shared<const std::string>(std::move(peer))),
      on_closed_(std::move(on_closed)),
      memory_(*this, config_->options.memory) {}

Connection::~Connection() = default;

void Connection::Start() {
  thread_.Arm(*this, thread_.Now() + config_->options.first_bytes_timeout);
  WaitReadable();
}

void Connection::OnTimer() {
  Close();
}

void Connection::WaitReadable() {
  if (waiting_readable_ || read_ended_ || state_ == State::kClosed) return;
  waiting_readable_ = true;
  transport_->WaitReadable([self = shared_from_this()] {
    IoThread::Batch batch(self->thread_);
    self->waiting_readable_ = false;
    self->OnReadable();
  });
}

void Connection::OnReadable() {
  for (int i = 0; i < kReadsPerTurn; ++i) {
    if (state_ == State::kClosed || read_ended_ || IsCongested()) return;
    if (!ReadSome()) break;
  }
  if (!IsCongested()) WaitReadable();
}

// Returns false if there is nothing more to read for now.
bool Connection::ReadSome() {
  size_t most = IoThread::kReadBufferBytes;
  if (memory_.IsShort()) most = waiting_writable_ ? kBlockedReadBytes : kShortReadBytes;
  IoResult result = transport_->Read(thread_.read_buffer(), most);
  if (result.kind == IoResult::kWouldBlock) return false;
  if (result.kind == IoResult::kEnd) {
    OnEnd();
    return false;
  }
  OnData(std::string_view(thread_.read_buffer(), result.bytes));
  return result.bytes == IoThread::kReadBufferBytes;
}

void Connection::OnData(std::string_view data) {
  if (state_ == State::kDetecting) {
    Detect(data);
  } else if (state_ == State::kServing) {
    Session::After after = session_->Receive(data);
    if (after == Session::After::kBroken) {
      Close();
      return;
    }
    if (after == Session::After::kClosing) {
      state_ = State::kClosing;
      thread_.Arm(*this, thread_.Now() + kCloseTime);
    }
    OutputReady();
  } else if (awaits_reader_) {
    thread_.Arm(*this, thread_.Now() + kReaderSilence);
  }
  // In the other states the data is discarded.
}

void Connection::OnEnd() {
  read_ended_ = true;
  if (state_ == State::kServing && session_->ReceiveEnd()) {
    OutputReady();
  } else if (state_ != State::kClosing) {
    Close();
  }
}

void Connection::Detect(std::string_view data) {
  first_bytes_.append(data);
  size_t n = std::min(first_bytes_.size(), kHttp2Preface.size());
  bool http2 = std::string_view(first_bytes_).substr(0, n) == kHttp2Preface.substr(0, n);
  if (http2 && n < kHttp2Preface.size()) return;
  if (std::string name = transport_->certificate_name(); !name.empty()) {
    certificate_name_ = std::make_shared<const std::string>(std::move(name));
  }
  if (http2) {
    session_ = NewHttp2Session(*this);
  } else if (listen_.http) {
    session_ = NewHttp1Session(*this);
  } else {
    Close();
    return;
  }
  state_ = State::kServing;
  if (draining_) session_->Drain();
  std::string bytes;
  bytes.swap(first_bytes_);
  OnData(bytes);
}

void Connection::Flush() {
  if (out_.empty() && out_.capacity() < spare_output.capacity()) std::swap(out_, spare_output);
  SendOutput();
  if (out_.empty() && out_.capacity() > spare_output.capacity()) std::swap(out_, spare_output);
  out_.Shrink();
  if (session_ != nullptr) ChargeMemory();
}

size_t Connection::output_bytes() const {
  const base::MemoryBudget& budget = memory_.budget();
  if (budget.IsPlentiful(0)) return Session::kOutputBytes;
  return std::clamp(budget.WriterShare(), base::MemoryBudget::kOwnBytes, Session::kOutputBytes);
}

void Connection::EndTurn() {
  thread_.Post([weak = weak_from_this()] {
    const std::shared_ptr<Connection> self = weak.lock();
    if (self == nullptr || self->session_ == nullptr) return;
    self->session_->BeginTurn();
    self->OutputReady();
  });
}

ConnectionLoad Connection::load() const {
  if (session_ == nullptr) return {};
  ConnectionLoad load = session_->load();
  load.held.responses += out_.size();
  load.held.other += out_.pinned_bytes();
  load.waiting += out_.size();
  load.taken = written_bytes_;
  return load;
}

void Connection::SendOutput() {
  if (state_ == State::kClosed || state_ == State::kLingering || session_ == nullptr) return;
  if (waiting_writable_) return;
  size_t budget = kWriteBytesPerTurn;
  while (true) {
    session_->Produce(out_);
    if (out_.empty()) break;
    if (!WriteOut(&budget)) {
      if (session_ != nullptr && !session_->congested(true)) WaitReadable();
      return;
    }
    if (budget == 0) {
      thread_.Post([self = shared_from_this()] { self->OutputReady(); });
      return;
    }
  }
  if (state_ == State::kClosing || session_->finished()) {
    Linger();
    return;
  }
  if (read_ended_ && !session_->ReceiveEnd()) {
    Close();
    return;
  }
  if (!session_->congested(false)) WaitReadable();
}

// Returns false if the socket's send buffer is full or the connection is closed.
bool Connection::WriteOut(size_t* budget) {
  iovec ranges[kMaxRanges];
  while (!out_.empty() && *budget > 0) {
    int n = out_.Ranges(ranges, kMaxRanges);
    IoResult result = transport_->Write(ranges, n);
    if (result.kind == IoResult::kEnd) {
      Close();
      return false;
    }
    if (result.kind == IoResult::kWouldBlock) {
      waiting_writable_ = true;
      transport_->WaitWritable([self = shared_from_this()] {
        IoThread::Batch batch(self->thread_);
        self->waiting_writable_ = false;
        self->OnWritable();
      });
      return false;
    }
    out_.Take(result.bytes);
    written_bytes_ += result.bytes;
    *budget -= std::min(*budget, result.bytes);
  }
  return true;
}

void Connection::OnWritable() {
  if (state_ != State::kClosed) Flush();
}

// Closes the sending side, and the socket only when the client has closed its side or its time has passed.
// Closing a socket with unread input resets the connection, and the client could lose the last output.
void Connection::Linger() {
  transport_->ShutdownWrite();
  if (read_ended_) {
    Close();
    return;
  }
  state_ = State::kLingering;
  awaits_reader_ = !draining_ && session_->client_sends_while_reading();
  std::unique_ptr<Session> session = std::move(session_);
  session->Lost();
  memory_.Release();
  thread_.Arm(*this, thread_.Now() + (awaits_reader_ ? kReaderSilence : kLingerTime));
  WaitReadable();
}

void Connection::Drain() {
  if (std::exchange(draining_, true)) return;
  if (state_ == State::kDetecting) {
    thread_.Arm(*this, thread_.Now() + Session::kLastRequestTime);
  } else if (state_ == State::kServing) {
    session_->Drain();
    OutputReady();
  } else if (state_ == State::kLingering && std::exchange(awaits_reader_, false)) {
    thread_.Arm(*this, thread_.Now() + kLingerTime);
  }
}

bool Connection::busy() const {
  return state_ == State::kDetecting || (state_ == State::kServing && session_->busy());
}

void Connection::Close() {
  if (state_ == State::kClosed) return;
  state_ = State::kClosed;
  Disarm();
  transport_->Close();
  std::unique_ptr<Session> session = std::move(session_);
  if (session != nullptr) session->Lost();
  out_.Clear();
  memory_.Release();
  on_closed_(*this);
}

}  // namespace kvd::net
