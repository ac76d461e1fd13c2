// The calls of AsyncClient that read and write keys, and Cursor.
#include "kvd/keys.h"

#include <memory>
#include <optional>
#include <utility>

#include "client/codec.h"
#include "client/connection.h"
#include "client/page_response.h"
#include "kvd/async_client.h"

namespace kvd {

namespace pb = etcdserverpb;

AsyncClient::AsyncClient(std::shared_ptr<embed::Connection> connection)
    : connection_(embed::Connection::OrUnimplemented(std::move(connection))) {}

Future<Result<int64_t>> AsyncClient::Put(std::string_view key, std::string_view value, int64_t lease,
                                         const CallOptions& options) const {
  return connection_->Ask<embed::RevisionOnly>(
      embed::kPut, embed::EncodeWrite(key, value, {.lease = lease}), options,
      [](embed::RevisionOnly& response) -> Result<int64_t> { return response.revision; });
}

Future<Result<std::optional<KeyValue>>> AsyncClient::Get(std::string_view key, int64_t revision,
                                                         const CallOptions& options) const {
  return connection_->Ask<pb::RangeResponse>(embed::kRange, embed::EncodeRead(key, {.revision = revision}),
                                             options, embed::TakeFirst);
}

Future<Result<Page>> AsyncClient::Read(const KeyRange& keys, const ReadOptions& read,
                                       const CallOptions& options) const {
  return connection_->Ask<pb::RangeResponse>(
      embed::MethodOf(read), embed::EncodeRead(keys, read), options,
      [asked = read.revision](pb::RangeResponse& response) -> Result<Page> {
        return embed::Take(response, asked);
      });
}

Future<Result<int64_t>> AsyncClient::Count(const KeyRange& keys, const CallOptions& options) const {
  return connection_->Ask<pb::RangeResponse>(
      embed::kRange, embed::EncodeRead(keys, {.count_only = true}), options,
      [](pb::RangeResponse& response) -> Result<int64_t> { return response.count(); });
}

Future<Result<Written>> AsyncClient::Write(std::string_view key, std::string_view value,
                                           const WriteOptions& write, const CallOptions& options) const {
  return connection_->Ask<pb::PutResponse>(
      embed::kPut, embed::EncodeWrite(key, value, write), options,
      [](pb::PutResponse& response) -> Result<Written> { return embed::Take(response); });
}

Future<Result<Erased>> AsyncClient::Erase(const KeyRange& keys, const EraseOptions& erase,
                                          const CallOptions& options) const {
  return connection_->Ask<pb::DeleteRangeResponse>(
      {"/etcdserverpb.KV/DeleteRange", embed::Method::Kind::kWrite}, embed::EncodeErase(keys, erase), options,
      [](pb::DeleteRangeResponse& response) -> Result<Erased> { return embed::Take(response); });
}

Future<Result<TxnResult>> AsyncClient::Execute(const Txn& txn, const CallOptions& options) const {
  return connection_->Ask<pb::TxnResponse>(
      embed::IsReadOnly(txn) ? embed::kRepeatableTxn : embed::kTxn, embed::EncodeTxn(txn), options,
      [sent = std::make_shared<const Txn>(txn)](pb::TxnResponse& response) {
        return embed::Take(response, *sent);
      });
}

struct Cursor::State {
  Page Advance(Page page) {
    if (read.revision > 0) page.revision = read.revision;
    if (!count) count = page.count;
    page.count = *count;
    read.revision = page.revision;
    page.more = page.more && !page.kvs.empty();
    is_done = !page.more;
    if (page.more) rest = embed::RestAfter(page, rest, read.reverse);
    return page;
  }

  std::shared_ptr<embed::Connection> connection;
  KeyRange rest;
  ReadOptions read;
  CallOptions options;
  std::optional<int64_t> count = {};  // of the whole range, once a page has been read
  bool is_done = false;
};

Cursor AsyncClient::Scan(const KeyRange& keys, const ReadOptions& read, const CallOptions& options) const {
  constexpr int64_t kDefaultPage = 1000;
  auto state = std::make_shared<Cursor::State>(Cursor::State{connection_, keys, read, options});
  if (read.limit <= 0) state->read.limit = kDefaultPage;
  return Cursor(std::move(state));
}

Future<Result<Page>> Cursor::NextAsync() {
  return NextAsync(state_->options);
}

Future<Result<Page>> Cursor::NextAsync(const CallOptions& options) {
  const bool is_valid = state_->read.sort_by == SortBy::kKey && !state_->read.count_only;
  if (is_valid && !state_->is_done) {
    return state_->connection->Ask<embed::PageResponse>(
        embed::MethodOf(state_->read), embed::EncodeRead(state_->rest, state_->read), options,
        [state = state_](embed::PageResponse& response) -> Result<Page> {
          return state->Advance(std::move(response.page));
        });
  }
  const embed::Promise<Result<Page>> promise(state_->connection->callbacks());
  if (is_valid) {
    promise.Set(Page{.revision = revision(), .count = state_->count.value_or(0)});
  } else {
    promise.Set(Status(Code::kInvalidArgument, "Scan takes neither sort_by nor count_only; use Read"));
  }
  return promise.future();
}

int64_t Cursor::revision() const {
  return state_->count ? state_->read.revision : 0;
}

Cursor::Iterator& Cursor::Iterator::operator++() {
  while (current_.ok() && next_ == page_.kvs.size() && page_.more) {
    Result<Page> page = cursor_->Next();
    if (!page.ok()) {
      current_ = page.status();
      return *this;
    }
    page_ = *std::move(page);
    next_ = 0;
  }
  at_end_ = next_ == page_.kvs.size();
  if (!at_end_) current_ = std::move(page_.kvs[next_++]);
  return *this;
}

}  // namespace kvd
