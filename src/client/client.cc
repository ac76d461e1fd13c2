#include "client/client.h"

#include <chrono>
#include <string>
#include <utility>
#include <vector>

#include "base/strings.h"
#include "client/call_executor.h"
#include "client/channel/endpoint.h"
#include "client/prefix_transport.h"
#include "client/program_signals.h"
#include "client/remote_transport.h"

namespace kvd {
namespace embed {
namespace {

class PlainWatch final : public Watch {
 public:
  explicit PlainWatch(std::unique_ptr<Watcher> watcher) : watcher_(std::move(watcher)) {}

  Result<std::vector<Event>> Next(std::chrono::milliseconds timeout) override {
    Result<Changes> changes = watcher_->Next({.timeout = timeout});
    if (!changes.ok()) return changes.status();
    std::vector<Event> events;
    events.reserve(changes->events.size());
    for (Change& change : changes->events) events.push_back({change.is_delete, std::move(change.kv)});
    return events;
  }
  void Cancel() override { watcher_->Cancel(); }

 private:
  const std::unique_ptr<Watcher> watcher_;
};

Result<std::unique_ptr<Watch>> AsPlain(Result<std::unique_ptr<Watcher>> watcher) {
  if (!watcher.ok()) return watcher.status();
  return std::unique_ptr<Watch>(std::make_unique<PlainWatch>(*std::move(watcher)));
}

Result<int64_t> CountOf(const Result<Erased>& erased) {
  if (!erased.ok()) return erased.status();
  return erased->count;
}

}  // namespace

ClientImpl::~ClientImpl() {
  Close();
  connection_->Release();
}

Result<int64_t> ClientImpl::Put(std::string_view key, std::string_view value, int64_t lease,
                                const CallOptions& options) {
  const BlockingWrite blocking(options);
  const NoProgramCallbacks no_callbacks;
  return calls_.Put(key, value, lease, options).Get();
}

Result<std::optional<KeyValue>> ClientImpl::Get(std::string_view key, int64_t revision,
                                                const CallOptions& options) {
  const BlockingCall blocking;
  const NoProgramCallbacks no_callbacks;
  return calls_.Get(key, revision, options).Get();
}

Result<std::vector<KeyValue>> ClientImpl::List(std::string_view prefix, int64_t limit,
                                               const CallOptions& options) {
  Result<Page> page = Read(KeyRange::Prefix(prefix), {.limit = limit}, options);
  if (!page.ok()) return page.status();
  return std::move(page->kvs);
}

Result<int64_t> ClientImpl::Delete(std::string_view key, const CallOptions& options) {
  return CountOf(Erase(key, {}, options));
}

Result<int64_t> ClientImpl::DeletePrefix(std::string_view prefix, const CallOptions& options) {
  return CountOf(Erase(KeyRange::Prefix(prefix), {}, options));
}

Result<std::unique_ptr<Watch>> ClientImpl::WatchKey(std::string_view key, int64_t from_revision) {
  return AsPlain(WatchRange(key, {.from_revision = from_revision}));
}

Result<std::unique_ptr<Watch>> ClientImpl::WatchPrefix(std::string_view prefix, int64_t from_revision) {
  return AsPlain(WatchRange(KeyRange::Prefix(prefix), {.from_revision = from_revision}));
}

Result<std::optional<std::string>> ClientImpl::Leader(std::string_view election, const CallOptions& options) {
  Result<std::optional<KeyValue>> leader = LeaderOf(election, options);
  if (!leader.ok()) return leader.status();
  return leader->has_value() ? std::optional(std::move((*leader)->value)) : std::nullopt;
}

}  // namespace embed

Result<std::unique_ptr<Client>> Client::Connect(Options options) {
  embed::NoteHandlersSignalMask();
  channel::Options settings{.proxy = channel::ProxyFromEnvironment()};
  channel::Credentials& tls = settings.credentials;
  for (const auto& [pem, text, option, file] :
       {std::tuple(&tls.ca, options.authority, "ca_file", options.ca_file),
        std::tuple(&tls.certificate, options.certificate, "certificate_file", options.certificate_file),
        std::tuple(&tls.key, options.key, "key_file", options.key_file)}) {
    pem->text = text;
    if (const absl::Status read = pem->Read(option, file); !read.ok())
      return Status(Code::kInvalidArgument, base::StrCat(option, ": ", read.message()));
  }
  tls.server_name = options.server_name;
  tls.tls = !tls.ca.text.empty() || !tls.server_name.empty() || !options.certificate_file.empty() ||
            !options.key_file.empty();
  const auto endpoints =
      std::make_shared<embed::Endpoints>(channel::SplitEndpoints(options.endpoints), settings);
  if (endpoints->listed().empty()) return Status(Code::kInvalidArgument, "there is no endpoint");
  for (const std::string& endpoint : endpoints->listed()) {
    if (const absl::Status usable = endpoints->Check(endpoint); !usable.ok()) return embed::FromAbsl(usable);
  }
  const auto make_transport = [&](base::Executor& loop, embed::Waits& waits) {
    return embed::WithPrefix(options.prefix, embed::MakeRemoteTransport({endpoints}, loop, waits));
  };
  return std::unique_ptr<Client>(std::make_unique<embed::ClientImpl>(std::make_shared<embed::Connection>(
      make_transport, std::move(options.user), std::move(options.password))));
}

void Client::Close() {
  if (const auto connection = LibraryConnection())
    connection->Close({Code::kUnavailable, embed::kClientStopped});
}

Result<Page> Client::Read(const KeyRange& keys, const ReadOptions& read, const CallOptions& options) {
  const embed::BlockingCall blocking;
  return async().Read(keys, read, options).Get();
}

Result<int64_t> Client::Count(const KeyRange& keys, const CallOptions& options) {
  const embed::BlockingCall blocking;
  return async().Count(keys, options).Get();
}

Cursor Client::Scan(const KeyRange& keys, const ReadOptions& read, const CallOptions& options) {
  return async().Scan(keys, read, options);
}

Result<Written> Client::Write(std::string_view key, std::string_view value, const WriteOptions& write,
                              const CallOptions& options) {
  const embed::BlockingWrite blocking(options);
  return async().Write(key, value, write, options).Get();
}

Result<Erased> Client::Erase(const KeyRange& keys, const EraseOptions& erase, const CallOptions& options) {
  const embed::BlockingWrite blocking(options);
  return async().Erase(keys, erase, options).Get();
}

Result<TxnResult> Client::Execute(const Txn& txn, const CallOptions& options) {
  const embed::BlockingWrite blocking(options);
  return async().Execute(txn, options).Get();
}

Result<std::unique_ptr<Watcher>> Client::WatchRange(const KeyRange& keys, const WatchOptions& watch,
                                                    const CallOptions& options) {
  return async().WatchRange(keys, watch, options).Get();
}

Result<std::unique_ptr<Mirror>> Client::OpenMirror(const KeyRange& keys, MirrorOptions mirror,
                                                   const CallOptions& options) {
  return async().OpenMirror(keys, std::move(mirror), options).Get();
}

Result<LeaseInfo> Client::GrantLease(std::chrono::seconds ttl, int64_t id, const CallOptions& options) {
  const embed::BlockingCall blocking;
  return async().GrantLease(ttl, id, options).Get();
}

Result<LeaseInfo> Client::RenewLease(int64_t id, const CallOptions& options) {
  return async().RenewLease(id, options).Get();
}

Status Client::RevokeLease(int64_t id, const CallOptions& options) {
  const embed::BlockingCall blocking;
  return async().RevokeLease(id, options).Get();
}

Result<LeaseInfo> Client::DescribeLease(int64_t id, const CallOptions& options) {
  const embed::BlockingCall blocking;
  return async().DescribeLease(id, options).Get();
}

Result<std::vector<int64_t>> Client::ListLeases(const CallOptions& options) {
  const embed::BlockingCall blocking;
  return async().ListLeases(options).Get();
}

Result<std::unique_ptr<Session>> Client::OpenSession(std::chrono::seconds ttl, const CallOptions& options) {
  return async().OpenSession(ttl, options).Get();
}

Result<std::unique_ptr<Session>> Client::ResumeSession(int64_t id, const CallOptions& options) {
  return async().ResumeSession(id, options).Get();
}

Result<std::unique_ptr<Claim>> Client::Acquire(std::string_view name, const ClaimOptions& claim,
                                               const CallOptions& options) {
  return async().Acquire(name, claim, options).Get();
}

Result<std::unique_ptr<Claim>> Client::Elect(std::string_view election, std::string_view value,
                                             const ClaimOptions& claim, const CallOptions& options) {
  return async().Elect(election, value, claim, options).Get();
}

Result<std::optional<KeyValue>> Client::LeaderOf(std::string_view election, const CallOptions& options) {
  const embed::BlockingCall blocking;
  return async().LeaderOf(election, options).Get();
}

Result<std::unique_ptr<Observer>> Client::Observe(std::string_view election, const CallOptions& options) {
  return async().Observe(election, options).Get();
}

}  // namespace kvd
