// Makes a blocking read of a shared store on its caller's thread, through a connection of its own. A call through gRPC
// passes two more threads, and takes several times the CPU time. The serving process treats both alike.
//
// This is only a first attempt. A read does no harm, so the caller repeats it in the ordinary way after any trouble.
//
// Thread-safety: thread-safe. One thread at a time uses the connection, and the others do not wait for it.
#pragma once

#include <memory>
#include <mutex>
#include <optional>
#include <string>

#include "client/transport.h"
#include "net/startup/blocking_loop.h"
#include "net/startup/grpc_connection.h"

namespace kvd::embed {

class DirectReads {
 public:
  // `directory`: a descriptor of the folder with the socket. It stays open until Stop. Its path may name another store.
  explicit DirectReads(int directory);

  // The response, or an error that a repetition would get too. Empty: the read is still to be made. Blocks for at most 100 ms.
  std::optional<Result<std::string>> Try(const Request& request);
  void Stop();

 private:
  bool Connect(base::Nanos timeout);
  void RestUntil(Time end);

  const std::string url_;
  std::mutex mutex_;
  Time rests_until_ = Time::min();
  std::unique_ptr<net::BlockingLoop> loop_;
  std::unique_ptr<net::GrpcConnection> connection_;  // borrows loop_
};

}  // namespace kvd::embed
