#include "client/follower.h"

#include <algorithm>
#include <chrono>
#include <iterator>
#include <utility>

#include "client/codec.h"

namespace kvd::embed {
namespace {

constexpr int64_t kKeysInPage = 1000;
constexpr std::chrono::seconds kPagePatience{30};  // a page can have a gigabyte

}  // namespace

Follower::Follower(Connection& connection, KeyRange keys, Events events)
    : connection_(connection), keys_(std::move(keys)), events_(std::move(events)) {
  Load();
}

void Follower::SetPaused(bool paused) {
  paused_ = paused;
  if (watch_ != nullptr) watch_->SetPaused(paused);
}

void Follower::WantProgress(bool wanted) {
  wants_progress_ = wanted;
  if (watch_ != nullptr) watch_->WantProgress(wanted);
}

void Follower::Load() {
  loading_ = {};
  ReadPage(keys_);
}

void Follower::ReadPage(const KeyRange& rest) {
  steps_.Ask<pb::RangeResponse>(
      kRange, EncodeRead(rest, {.revision = loading_.revision, .limit = kKeysInPage}),
      [this, rest](Result<pb::RangeResponse> response) { OnPage(rest, std::move(response)); },
      keys_.range_end().empty() ? Steps::kPatience : kPagePatience,
      /*is_transfer=*/!keys_.range_end().empty());
}

void Follower::OnPage(const KeyRange& rest, Result<pb::RangeResponse> response) {
  if (!response.ok()) return Reload(response.status());
  Page page = Take(*response, loading_.revision);
  loading_.revision = page.revision;
  const bool more = page.more && !page.kvs.empty();
  if (more) ReadPage(RestAfter(page, rest, /*reverse=*/false));
  std::move(page.kvs.begin(), page.kvs.end(), std::back_inserter(loading_.kvs));
  if (more) return;
  revision_ = loading_.revision;
  StartWatch();
  Report(events_.on_state, std::exchange(loading_, {}));
}

void Follower::StartWatch() {
  const auto on_changes = [this](Changes changes, size_t) {
    revision_ = changes.revision = std::max(revision_, changes.revision);
    Report(events_.on_changes, std::move(changes));
  };
  watch_ = std::make_unique<WatchStream>(
      connection_, keys_, WatchOptions{.from_revision = revision_ + 1},
      /*needs_leader=*/true,
      WatchStream::Events{[this](const Status& link) { Report(events_.on_link, link); }, on_changes,
                          [this](const Status& why) { Reload(why); }});
  watch_->NoteRevision(revision_);
  watch_->SetPaused(paused_);
  watch_->WantProgress(wants_progress_);
}

void Follower::Reload(const Status& why) {
  watch_ = nullptr;
  steps_.Clear();
  const bool may_pass =
      IsTransient(why) || why.code() == Code::kOutOfRange || why.code() == Code::kResourceExhausted;
  if (!may_pass) return Report(events_.on_end, why);
  steps_.After(kRetryPause, [this] { Load(); });
  Report(events_.on_link, Status(Code::kUnavailable, why.message()));
}

}  // namespace kvd::embed
