#include "net/front_door.h"

#include <netinet/in.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#include <boost/asio/basic_socket_acceptor.hpp>
#include <boost/asio/ip/tcp.hpp>
#include <boost/asio/local/stream_protocol.hpp>
#include <optional>
#include <utility>
#include <vector>

#include "absl/container/flat_hash_set.h"
#include "base/check.h"
#include "base/log.h"
#include "base/mutex.h"
#include "base/strings.h"
#include "net/child_processes.h"
#include "net/connection.h"
#include "net/io_thread.h"
#include "net/listen.h"
#include "net/log_limit.h"
#include "net/socket_file.h"
#include "net/transport.h"

namespace kvd::net {
namespace {

namespace asio = boost::asio;

// The pause after a failed accept. Most failures mean that the process has no free file descriptor.
constexpr base::Nanos kAcceptRetry = std::chrono::milliseconds(100);
// The pause between two warnings that the limit of connections is reached.
constexpr base::Nanos kFullWarningInterval = std::chrono::minutes(10);
// The pause between two checks for running calls.
constexpr base::Nanos kCallsPoll = std::chrono::milliseconds(20);

absl::Status BindError(const boost::system::error_code& error, const std::string& where) {
  std::string text = base::StrCat("cannot listen on ", where, ": ", error.message());
  if (error == asio::error::address_in_use) return absl::AlreadyExistsError(text);
  return absl::UnavailableError(text);
}

}  // namespace

// Connections that are still closing share it, so it can outlive the FrontDoor.
struct FrontDoor::Impl : std::enable_shared_from_this<FrontDoor::Impl> {
  struct Listener {
    virtual ~Listener() = default;
    virtual void AcceptNext() = 0;
    virtual void Close() = 0;
    bool accepts = false;  // AcceptNext has been called
    bool waits = false;    // the limit of connections is reached; AcceptNext is due when one has ended
  };
  template <typename Protocol>
  struct ListenerOf;

  Impl(IoThreads& io, FrontDoorOptions options) : threads(io), config(std::make_shared<ServerConfig>()) {
    config->options = options;
    open.resize(static_cast<size_t>(threads.count()));
  }

  void Accepted(StreamSocket socket, IoThread& thread, size_t index, ListenOptions listen);
  void OnConnectionGone();
  // True if options.max_connections are open. OnConnectionGone then continues the listeners that wait. To be
  // called on the accepting thread.
  bool Full();
  // Runs `task` on every I/O thread and waits until it has returned on all of them.
  template <typename F>
  void OnEveryThread(F task);
  // Calls `act` for each connection, on its thread, and waits for that.
  void ForEachConnection(absl::FunctionRef<void(Connection&)> act);

  IoThreads& threads;
  std::atomic<bool> has_listened{false};  // otherwise there is nothing for which to start the threads
  const std::shared_ptr<ServerConfig> config;
  std::vector<std::shared_ptr<Listener>>
      listeners;  // after Start only for the accepting thread, I/O thread 0
  bool started = false;
  // For the accepting thread only.
  size_t next_thread = 0;
  LogLimit failure_log;
  LogLimit full_log{kFullWarningInterval};

  // The connections of each I/O thread. Only that thread may use its set.
  std::vector<absl::flat_hash_set<std::shared_ptr<Connection>>> open;
  std::atomic<bool> draining{false};
  std::atomic<bool> stopped{false};  // Shutdown has begun
  std::atomic<bool> cut_off{false};  // and its grace has passed
  std::atomic<base::Nanos> delay{base::Nanos(0)};
  std::atomic<size_t> count{0};   // open connections; decremented with gone_mutex held
  std::atomic<bool> full{false};  // a listener may be waiting for `count` to fall
  base::Mutex gone_mutex;
  base::CondVar gone;  // `count` has fallen
};

template <typename Protocol>
struct FrontDoor::Impl::ListenerOf final : Listener, std::enable_shared_from_this<ListenerOf<Protocol>> {
  ListenerOf(Impl& i, ListenOptions o) : impl(i), options(o), acceptor(i.threads.thread(0).context()) {
    impl.has_listened = true;
    for (int n = 0; n < impl.threads.count(); ++n) impl.threads.thread(n).Start();
  }

  void AcceptNext() override {
    this->accepts = true;
    ++attempts;
    this->waits = impl.Full();
    if (this->waits) return RefuseIfStillFull();
    size_t index = impl.next_thread++ % static_cast<size_t>(impl.threads.count());
    IoThread& thread = impl.threads.thread(static_cast<int>(index));
    acceptor.async_accept(
        thread.context(), [self = this->shared_from_this(), door = impl.shared_from_this(), &thread, index](
                              const boost::system::error_code& error, typename Protocol::socket socket) {
          if (!self->acceptor.is_open()) {
            if (!error && !door->stopped.load()) {
              door->Accepted(StreamSocket(std::move(socket)), thread, index, self->options);
            }
            return;
          }
          if (error) {
            if (self->impl.failure_log.Allow(thread.Now())) {
              KVD_LOG(kWarn, "failed to accept a connection", {"error", error.message()});
            }
            self->impl.threads.thread(0).PostAfter(kAcceptRetry, [self] {
              if (self->acceptor.is_open()) self->AcceptNext();
            });
            return;
          }
          CloseOnExec(socket);
          self->impl.Accepted(StreamSocket(std::move(socket)), thread, index, self->options);
          self->AcceptNext();
        });
  }

  // A burst of short connections is served in turn. If none ends, the waiting clients had better try another member.
  void RefuseIfStillFull() {
    impl.threads.thread(0).PostAfter(impl.config->options.full_timeout,
                                     [self = this->shared_from_this(), attempt = attempts] {
                                       if (!self->acceptor.is_open() || self->attempts != attempt) return;
                                       boost::system::error_code error;
                                       self->acceptor.non_blocking(true, error);
                                       for (int i = 0; i < kListenBacklog && !error; ++i)
                                         self->acceptor.accept(error);
                                       self->RefuseIfStillFull();
                                     });
  }

  // Closing the socket would reset the connections in its backlog, whose clients may have sent a request.
  void AcceptBacklog() {
    boost::system::error_code error;
    acceptor.non_blocking(true, error);
    for (int i = 0; i < kListenBacklog && !error && !impl.Full(); ++i) {
      IoThread& thread = impl.threads.thread(0);
      typename Protocol::socket socket = acceptor.accept(thread.context(), error);
      if (!error) impl.Accepted(StreamSocket(std::move(socket)), thread, 0, options);
    }
  }

  void Close() override {
    if (this->accepts) AcceptBacklog();
    boost::system::error_code ignored;
    StopListening(acceptor);
    file.Remove();
    acceptor.close(ignored);
  }

  Impl& impl;
  const ListenOptions options;
  typename Protocol::acceptor acceptor;
  SocketFile file;
  uint64_t attempts = 0;  // calls of AcceptNext
};

void FrontDoor::Impl::Accepted(StreamSocket socket, IoThread& thread, size_t index, ListenOptions listen) {
  count.fetch_add(1);
  auto accept = [self = shared_from_this(), socket = std::move(socket), &thread, index, listen]() mutable {
    if (self->cut_off.load()) return self->OnConnectionGone();
    auto on_closed = [impl = self.get(), index](Connection& closed) {
      // The set may hold the last reference, and a function of the connection is still running.
      std::shared_ptr<Connection> hold = closed.shared_from_this();
      impl->open[index].erase(hold);
      hold->thread().Post([hold, keep = impl->shared_from_this()]() mutable {
        hold.reset();
        keep->OnConnectionGone();
      });
    };
    std::string peer = PeerName(socket);
    // Monitors and probes offer both versions of HTTP, and gRPC only the second.
    const TlsOffer offer = !listen.http                      ? TlsOffer::kHttp2
                           : self->config->shuns_grpc.load() ? TlsOffer::kHttp1First
                                                             : TlsOffer::kHttp2First;
    std::unique_ptr<Transport> transport =
        listen.tls == nullptr   ? NewPlainTransport(std::move(socket))
        : listen.also_plaintext ? NewDetectingTransport(std::move(socket), listen.tls, offer, peer)
                                : NewTlsTransport(std::move(socket), *listen.tls, offer, peer);
    if (transport == nullptr) return self->OnConnectionGone();
    auto connection = std::make_shared<Connection>(self->config, listen, thread, std::move(transport),
                                                   std::move(peer), on_closed);
    self->open[index].insert(connection);
    connection->Start();
    if (self->draining.load()) connection->Drain();
  };
  const base::Nanos wait = delay.load();
  if (wait == base::Nanos(0)) return thread.Post(std::move(accept));
  thread.PostAfter(wait, std::move(accept));
}

void FrontDoor::Impl::OnConnectionGone() {
  {
    base::MutexLock lock(gone_mutex);
    count.fetch_sub(1);
    gone.NotifyAll();
  }
  if (!full.exchange(false)) return;
  threads.executor(0).Post([self = shared_from_this()] {
    for (const auto& listener : self->listeners) {
      if (listener->waits) listener->AcceptNext();
    }
  });
}

bool FrontDoor::Impl::Full() {
  const size_t most = config->options.max_connections;
  if (count.load() < most) return false;
  full.store(true);
  // A connection may have ended before `full` was set, and then does not continue the listeners.
  if (count.load() < most) return false;
  if (full_log.Allow(threads.thread(0).Now())) {
    rlimit files{};
    getrlimit(RLIMIT_NOFILE, &files);
    KVD_LOG(
        kWarn,
        "the limit of client connections is reached; new ones are closed until others end. It follows "
        "from the limit of open files (LimitNOFILE= in systemd, or ulimit -n) and from --memory-limit, which "
        "allows 8192 connections for each GiB: raise the lower one",
        {"connections", most}, {"limit-of-open-files", files.rlim_cur});
  }
  return true;
}

template <typename F>
void FrontDoor::Impl::OnEveryThread(F task) {
  if (!has_listened) return;
  base::Mutex mutex;
  base::CondVar done;
  int left = threads.count();
  for (int i = 0; i < threads.count(); ++i) {
    threads.executor(i).Post([&, i] {
      task(static_cast<size_t>(i));
      base::MutexLock lock(mutex);
      --left;
      done.NotifyOne();
    });
  }
  base::MutexLock lock(mutex);
  while (left > 0) done.Wait(mutex);  // NOLINT(bugprone-infinite-loop): the tasks change it
}

void FrontDoor::Impl::ForEachConnection(absl::FunctionRef<void(Connection&)> act) {
  OnEveryThread([&](size_t i) {
    const std::vector<std::shared_ptr<Connection>> all(open[i].begin(), open[i].end());
    for (const auto& connection : all) act(*connection);
  });
}

FrontDoor::FrontDoor(IoThreads& threads, FrontDoorOptions options)
    : impl_(std::make_shared<Impl>(threads, options)) {}

FrontDoor::~FrontDoor() {
  Shutdown(base::Nanos(0));
}

MethodTable& FrontDoor::methods() {
  KVD_CHECK(!impl_->started, "methods are added before Start");
  return impl_->config->methods;
}

void FrontDoor::RegisterHttp(std::string_view method, std::string_view path, HttpHandler handler) {
  KVD_CHECK(!impl_->started, "handlers are registered before Start");
  impl_->config->router.AddHttp(method, path, std::move(handler));
}

void FrontDoor::StreamHttpBodies(std::string_view path) {
  KVD_CHECK(!impl_->started, "handlers are registered before Start");
  impl_->config->router.StreamBodies(path);
}

void FrontDoor::SetHttpFilter(HttpFilter filter) {
  KVD_CHECK(!impl_->started, "the filter is set before Start");
  impl_->config->router.SetHttpFilter(std::move(filter));
}

void FrontDoor::SetGrpcFilter(GrpcFilter filter) {
  KVD_CHECK(!impl_->started, "the filter is set before Start");
  impl_->config->grpc_filter = std::move(filter);
}

void FrontDoor::DelayConnections(base::Nanos delay) {
  impl_->delay.store(delay);
}

void FrontDoor::ShunGrpcClients(bool shun) {
  if (impl_->config->shuns_grpc.exchange(shun) || !shun || !impl_->has_listened) return;
  for (int i = 0; i < impl_->threads.count(); ++i) {
    impl_->threads.executor(i).Post([impl = impl_, i] {
      const auto& open = impl->open[static_cast<size_t>(i)];
      const std::vector<std::shared_ptr<Connection>> all(open.begin(), open.end());
      for (const auto& connection : all) connection->DrainIfShunned();
    });
  }
}

absl::StatusOr<uint16_t> FrontDoor::Listen(const std::string& host, uint16_t port, ListenOptions options) {
  using asio::ip::tcp;
  KVD_CHECK(!impl_->started, "Listen comes before Start");
  auto listener = std::make_shared<Impl::ListenerOf<tcp>>(*impl_, options);
  const absl::Status status = ListenTcp(listener->acceptor, host, port, impl_->config->options.listen);
  if (!status.ok()) {
    return absl::Status(status.code(),
                        base::StrCat("cannot listen on ", host, ":", port, ": ", status.message()));
  }
  uint16_t bound = listener->acceptor.local_endpoint().port();
  impl_->listeners.push_back(std::move(listener));
  return bound;
}

absl::Status FrontDoor::ListenUnix(const std::string& path, ListenOptions options) {
  using asio::local::stream_protocol;
  KVD_CHECK(!impl_->started, "Listen comes before Start");
  if (path.empty() || path.size() >= sizeof(sockaddr_un::sun_path)) {
    return absl::InvalidArgumentError(base::StrCat("cannot listen on \"", path, "\": not a socket path"));
  }
  unlink(path.c_str());
  auto listener = std::make_shared<Impl::ListenerOf<stream_protocol>>(*impl_, options);
  boost::system::error_code error;
  listener->acceptor.open(stream_protocol(), error);
  CloseOnExec(listener->acceptor);
  if (!error) listener->acceptor.bind(stream_protocol::endpoint(path), error);
  if (!error) listener->acceptor.listen(kListenBacklog, error);
  if (error) return BindError(error, path);
  listener->file = SocketFile(path);
  impl_->listeners.push_back(std::move(listener));
  return absl::OkStatus();
}

void FrontDoor::Start() {
  KVD_CHECK(!impl_->started, "a front door starts once");
  impl_->started = true;
  if (!impl_->has_listened) return;
  impl_->threads.executor(0).Post([impl = impl_] {
    for (const auto& listener : impl->listeners) listener->AcceptNext();
  });
}

void FrontDoor::Drain() {
  Impl& impl = *impl_;
  if (impl.draining.exchange(true)) return;
  impl.OnEveryThread([&](size_t i) {
    if (i != 0) return;
    for (const auto& listener : impl.listeners) listener->Close();
    impl.listeners.clear();
  });
  impl.ForEachConnection([](Connection& connection) { connection.Drain(); });
}

absl::Status FrontDoor::Reopen(absl::FunctionRef<absl::Status()> listen) {
  absl::Status status;
  impl_->draining = false;
  impl_->OnEveryThread([&](size_t i) {
    if (i != 0) return;
    impl_->started = false;
    status = listen();
    Start();
  });
  return status;
}

bool FrontDoor::AwaitCalls(base::Nanos limit, absl::FunctionRef<bool()> can_finish) {
  Impl& impl = *impl_;
  const base::Nanos end = base::SystemClock().Monotonic() + limit;
  while (true) {
    std::atomic<bool> busy{false};
    impl.ForEachConnection([&busy](Connection& connection) {
      if (connection.busy()) busy.store(true);
    });
    if (!busy.load()) return true;
    if (base::SystemClock().Monotonic() >= end || !can_finish()) return false;
    base::MutexLock lock(impl.gone_mutex);
    if (impl.count.load() > 0) impl.gone.WaitFor(impl.gone_mutex, kCallsPoll);
  }
}

void FrontDoor::Shutdown(base::Nanos grace) {
  Impl& impl = *impl_;
  if (impl.stopped.exchange(true)) return;
  Drain();
  // A connection that is being accepted now is counted after this.
  impl.OnEveryThread([](size_t) {});
  {
    const base::Nanos end = base::SystemClock().Monotonic() + grace;
    base::MutexLock lock(impl.gone_mutex);
    while (impl.count.load() > 0) {
      const base::Nanos left = end - base::SystemClock().Monotonic();
      if (left <= base::Nanos(0)) break;
      impl.gone.WaitFor(impl.gone_mutex, left);
    }
  }
  if (impl.count.load() == 0) return;
  impl.cut_off = true;
  impl.ForEachConnection([](Connection& connection) { connection.Close(); });
  base::MutexLock lock(impl.gone_mutex);
  while (impl.count.load() > 0) impl.gone.Wait(impl.gone_mutex);
}

size_t FrontDoor::connections() const {
  return impl_->count.load();
}

}  // namespace kvd::net
