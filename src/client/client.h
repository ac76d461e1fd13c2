// A kvd::Client on a Connection.
//
// Threads: see kvd/client.h.
#pragma once

#include <memory>
#include <utility>

#include "client/connection.h"
#include "kvd/client.h"

namespace kvd::embed {

class ClientImpl final : public Client {
 public:
  explicit ClientImpl(std::shared_ptr<Connection> connection)
      : connection_(std::move(connection)), calls_(connection_) {}
  ~ClientImpl() override;

  Result<int64_t> Put(std::string_view key, std::string_view value, int64_t lease,
                      const CallOptions& options) override;
  Result<std::optional<KeyValue>> Get(std::string_view key, int64_t revision,
                                      const CallOptions& options) override;
  Result<std::vector<KeyValue>> List(std::string_view prefix, int64_t limit,
                                     const CallOptions& options) override;
  Result<int64_t> Delete(std::string_view key, const CallOptions& options) override;
  Result<int64_t> DeletePrefix(std::string_view prefix, const CallOptions& options) override;
  Result<std::unique_ptr<Watch>> WatchKey(std::string_view key, int64_t from_revision) override;
  Result<std::unique_ptr<Watch>> WatchPrefix(std::string_view prefix, int64_t from_revision) override;
  Result<std::optional<std::string>> Leader(std::string_view election, const CallOptions& options) override;

  std::shared_ptr<Connection> LibraryConnection() const override { return connection_; }

 private:
  const std::shared_ptr<Connection> connection_;
  const AsyncClient calls_;
};

}  // namespace kvd::embed
