#include "commands/lasting_command.h"

#include <chrono>
#include <utility>

#include "absl/time/clock.h"
#include "base/mutex.h"
#include "base/strings.h"
#include "client/connection.h"
#include "process.h"

namespace kvd::ctl {
namespace {

constexpr absl::Duration kPauseBeforeRepeat = absl::Milliseconds(500);
// A wait is reported if two looks in a row have seen it. A change to another member takes less time.
constexpr base::Nanos kLookForWait = std::chrono::seconds(1);

}  // namespace

// The latest experience with the cluster.
class LastingCommand::Contact {
 public:
  explicit Contact(bool may_wait) : may_wait_(may_wait) {}

  void Note(const Status& status) {
    const base::MutexLock lock(mutex_);
    trouble_ = embed::IsTransient(status) ? status : Status();
    may_wait_ = may_wait_ || status.ok();
  }
  bool may_wait() const {
    const base::MutexLock lock(mutex_);
    return may_wait_;
  }
  Status trouble() const {
    const base::MutexLock lock(mutex_);
    return trouble_;
  }

 private:
  mutable base::Mutex mutex_;
  bool may_wait_ ABSL_GUARDED_BY(mutex_);
  Status trouble_ ABSL_GUARDED_BY(mutex_);
};

LastingCommand::LastingCommand(Session& session, const FlagSet& flags)
    : session_(session),
      client_(session.client()),
      contact_(std::make_shared<Contact>(!flags.Changed("command-timeout"))),
      reporter_([this] { ReportWaits(); }) {}

LastingCommand::~LastingCommand() {
  ended_.Notify();
  reporter_.join();
}

bool LastingCommand::Repeats(const Status& attempt) {
  contact_->Note(attempt);
  if (!embed::IsTransient(attempt) || !contact_->may_wait() || WasStopped()) return false;
  absl::SleepFor(kPauseBeforeRepeat);
  return true;
}

Status LastingCommand::Call(const Client::Message& request, Client::Message* response) {
  Status status = client_.Call(request, response, Retry::kRead);
  while (Repeats(status)) status = client_.Call(request, response, Retry::kRead);
  return status;
}

Status LastingCommand::Transfer(const Client::Message& request, Client::Message* response) {
  if (!contact_->may_wait()) return Call(request, response);
  Status status = client_.TransferWithoutLimit(request, response, Retry::kRead);
  while (Repeats(status)) status = client_.TransferWithoutLimit(request, response, Retry::kRead);
  return status;
}

std::shared_ptr<embed::Messages> LastingCommand::Watch(const KeyRange& keys, const WatchOptions& options,
                                                       WithoutLeader rule) {
  const auto outlasts = [contact = contact_, rule](const Status& why) {
    return contact->may_wait() && (rule == WithoutLeader::kWait || ErrorOf(why) != Error::kNoLeader);
  };
  return embed::Messages::OfWatch(
      client_.connection(), keys, options, absl::ToChronoMilliseconds(session_.options().command_timeout),
      {.on_link = [contact = contact_](const Status& link) { contact->Note(link); }, .outlasts = outlasts});
}

// Locks and observers repeat their steps themselves, so this also asks the connection.
void LastingCommand::ReportWaits() {
  const std::shared_ptr<embed::Connection>& connection = client_.connection();
  bool waited = false;
  bool reported = false;
  while (!ended_.WaitForNotificationWithTimeout(kLookForWait)) {
    const auto reachability = connection->Begin<Status>();
    connection->loop().Post(
        [&connection, reachability] { reachability.Set(connection->transport().Reachability("")); });
    const bool is_away = !reachability.future().Get().ok();
    const Status trouble = contact_->trouble();
    const bool waits = contact_->may_wait() && (is_away || !trouble.ok());
    if (waits && waited && !std::exchange(reported, true)) {
      session_.err() << base::StrCat("waiting for the cluster (",
                                     is_away ? client_.WhyUnreachable() : ErrorText(trouble), ")\n");
    }
    if (!waits && std::exchange(reported, false)) session_.err() << "the cluster responds again\n";
    waited = waits;
  }
}

}  // namespace kvd::ctl
