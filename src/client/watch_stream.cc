#include "client/watch_stream.h"

#include <algorithm>
#include <string_view>
#include <utility>

#include "client/codec.h"

namespace kvd::embed {
namespace {

// A member gives only a text.
Status RefusalOfWatch(const std::string& reason) {
  const Error error = ErrorFromText(reason);
  if (error == Error::kPermissionDenied || error == Error::kUserEmpty || error == Error::kInvalidAuthToken ||
      error == Error::kAuthOldRevision)
    return {Code::kPermissionDenied, reason};
  if (error == Error::kTooManyRequests || IsMemoryError(reason)) return {Code::kResourceExhausted, reason};
  return {Code::kInvalidArgument, reason};
}

}  // namespace

WatchStream::WatchStream(Connection& connection, KeyRange keys, const WatchOptions& options,
                         bool needs_leader, Events events)
    : connection_(connection),
      keys_(std::move(keys)),
      options_(options),
      needs_leader_(needs_leader),
      events_(std::move(events)),
      next_revision_(options.from_revision) {
  Open();
}

void WatchStream::Open() {
  pb::WatchRequest request;
  pb::WatchCreateRequest* create = request.mutable_create_request();
  create->set_key(keys_.key());
  create->set_range_end(keys_.range_end());
  create->set_start_revision(next_revision_);
  create->set_prev_kv(options_.previous);
  if (options_.no_puts) create->add_filters(pb::WatchCreateRequest::NOPUT);
  if (options_.no_deletes) create->add_filters(pb::WatchCreateRequest::NODELETE);
  // Otherwise the revision where a quiet watch would go on could be compacted.
  create->set_progress_notify(true);
  stream_ = std::make_unique<LoginStream>(
      connection_,
      StreamRequest{.method = "/etcdserverpb.Watch/Watch",
                    .first_message = request.SerializeAsString(),
                    .needs_leader = needs_leader_},
      StreamEvents{[this](const std::string& message) { OnMessage(message); },
                   [this](const Status& why) {
                     OnLost(why.ok() ? Status(Code::kUnavailable, "the member has ended the watch") : why);
                   }});
  steps_.After(Steps::kPatience, [this] {
    stream_->AvoidMember();
    OnLost({Code::kUnavailable, "no member has accepted the watch"});
  });
}

void WatchStream::SetPaused(bool paused) {
  paused_ = paused;
  if (is_created_) stream_->SetPaused(paused);
}

void WatchStream::WantProgress(bool wanted) {
  if (std::exchange(wants_progress_, wanted) != wanted) AskForProgress();
}

void WatchStream::AskForProgress() {
  if (!wants_progress_ || !is_created_) return;
  pb::WatchRequest request;
  request.mutable_progress_request();
  if (!paused_) stream_->Write(request.SerializeAsString());
  steps_.After(kRetryPause, [this] { AskForProgress(); });
}

void WatchStream::OnMessage(const std::string& message) {
  pb::WatchResponse response;
  if (!response.ParseFromString(message)) return Fail({Code::kInternal, "a response cannot be read"});
  if (response.canceled()) return OnCancelled(response);
  const int64_t revision = response.header().revision();
  NoteRevision(revision);
  if (response.created()) {
    const uint64_t before = std::exchange(cluster_id_, response.header().cluster_id());
    if (before != 0 && before != cluster_id_)
      return Fail({Code::kOutOfRange, "the members belong to another cluster than when the watch began"});
    if (next_revision_ == 0) next_revision_ = revision + 1;
    is_created_ = true;
    steps_.Clear();
    stream_->SetPaused(paused_);
    AskForProgress();
    if (revision < highest_) return CheckHistory();
    return Report(events_.on_link, Status());
  }
  events_.on_message(message);
  Changes changes;
  changes.events.reserve(static_cast<size_t>(response.events_size()));
  for (mvccpb::Event& event : *response.mutable_events()) {
    changes.events.push_back({event.type() == mvccpb::Event::DELETE, Take(*event.mutable_kv())});
    if (event.has_prev_kv()) changes.events.back().previous = Take(*event.mutable_prev_kv());
  }
  // A response without events says that there were none up to its revision. The member may be behind the last
  // one.
  reported_ = std::max(reported_, changes.events.empty() ? revision : changes.events.back().kv.mod_revision);
  next_revision_ = std::max(next_revision_, reported_ + 1);
  changes.revision = reported_;
  const size_t bytes = sizeof(Changes) + message.size() + changes.events.size() * sizeof(Change);
  Report(events_.on_changes, std::move(changes), bytes);
}

// The member may just be behind. But in a cluster that was restored without raising its revision, the watch would
// wait for the future, and skip all changes until then.
void WatchStream::CheckHistory() {
  const auto check = [this, known = highest_](const Result<pb::RangeResponse>& response) {
    if (IsTransient(response.status())) return history_check_.After(kRetryPause, [this] { CheckHistory(); });
    if (!response.ok()) return Fail(response.status());
    if (response->header().revision() < known)
      return Fail({Code::kOutOfRange, "the revision of the cluster has gone back"});
    Report(events_.on_link, Status());
  };
  history_check_.Ask<pb::RangeResponse>(kRange, EncodeRead(keys_.key(), {.count_only = true}), check);
}

void WatchStream::OnCancelled(const pb::WatchResponse& response) {
  const Status why = response.compact_revision() != 0 ? Status::Compacted(response.compact_revision())
                                                      : RefusalOfWatch(response.cancel_reason());
  if (stream_->LoginExpires(why)) return OnLost({Code::kUnavailable, why.message()});
  events_.on_message(response.SerializeAsString());
  Fail(why);
}

void WatchStream::OnLost(const Status& why) {
  if (!IsTransient(why)) return Fail(why);
  stream_ = nullptr;
  is_created_ = false;
  history_check_.Clear();
  steps_.After(kRetryPause, [this] { Open(); });
  Report(events_.on_link, Status(Code::kUnavailable, why.message()));
}

void WatchStream::Fail(const Status& why) {
  stream_ = nullptr;
  is_created_ = false;
  history_check_.Clear();
  steps_.Clear();
  Report(events_.on_end, why);
}

}  // namespace kvd::embed
