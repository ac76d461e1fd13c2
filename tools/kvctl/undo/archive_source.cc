// An archive, which is replayed base by base (server/recovery). The cluster's own key history continues it up to the
// present.
#include <algorithm>
#include <iterator>
#include <utility>

#include "absl/time/clock.h"
#include "base/executor.h"
#include "base/log.h"
#include "base/steady_time.h"
#include "base/strings.h"
#include "server/archive/catalogue.h"
#include "server/archive/epochs.h"
#include "server/recovery/replay/archive_replay.h"
#include "server/recovery/replay/recovery_plan.h"
#include "storage/engine/rocks_engine.h"
#include "storage/store.h"
#include "undo/scratch.h"
#include "undo/source.h"

namespace kvd::ctl::undo {
namespace {

namespace archive = server::archive;

// How much later than its --backup-sync-interval a leader may write.
constexpr WallTime kWriterDelayMs = 10'000;
constexpr WallTime kLongestWaitMs = 120'000;
constexpr WallTime kShortestPauseMs = 200;

WallTime WallNow() {
  return server::archive::ToWallTime(base::SystemClock().Wall());
}

// A replay reads little, so its database needs less memory than that of a member.
absl::StatusOr<std::unique_ptr<storage::Engine>> OpenSmallEngine(const std::string& path, bool create) {
  storage::RocksOptions options;
  options.block_cache_bytes = 32 << 20;
  options.max_write_buffers = 3;
  options.create_if_missing = create;
  return storage::OpenRocksEngine(path, options);
}

// Copies the chosen keys of a replay to a journal.
class JournalFiller final : public server::ReplayObserver {
 public:
  enum class Wanted {
    kLastState,
    kChanges,            // behind the base
    kChangesAlsoOfBase,  // also those since the compaction before the base
  };

  JournalFiller(const Selection& selection, Wanted wanted, Journal& journal)
      : selection_(selection), wanted_(wanted), journal_(journal) {}

  absl::Status OnBase(const storage::Store& store) override {
    const auto check = [this](std::string_view key, const storage::KeySpace&) {
      roots_.Update(selection_.CheckRoot(key));
    };
    std::string resume;
    while (selection_.assumes_root() && !store.VisitSpace(base::KeyInterval::All(), &resume, check)) {
    }
    if (!roots_.ok() || wanted_ == Wanted::kLastState) return roots_;
    const int64_t first = wanted_ == Wanted::kChanges ? store.current_revision()
                                                      : std::max<int64_t>(1, store.compact_revision());
    if (absl::Status read = ReadKeys(store, first); !read.ok()) return read;
    const auto interval = base::KeyInterval::FromRequest(selection_.key(), selection_.range_end());
    for (int64_t next = first + 1; next <= store.current_revision();) {
      if (absl::Status on = Scratch::GoOn(); !on.ok()) return on;
      const storage::EventHistory history = store.Events(interval, {.from_revision = next});
      if (history.error != storage::StoreError::kNone)
        return absl::DataLossError("the key history in a base backup cannot be read");
      for (const storage::Event& event : history.events) OnChange(event, "");
      next = history.next_revision;
    }
    return absl::OkStatus();
  }

  void OnMark(const archive::Mark& mark) override {
    if (wanted_ != Wanted::kLastState) journal_.AddMark(mark);
  }

  void OnChange(const storage::Event& event, std::string_view user) override {
    roots_.Update(selection_.CheckRoot(event.key));
    if (wanted_ == Wanted::kLastState || !selection_.Contains(event.key)) return;
    storage::KeyValueView kv;
    storage::DecodeKeyValue(event.kv.view(), &kv);
    journal_.Add({kv.key, kv.value, event.revision.main, kv.version, kv.create_revision, kv.lease, user});
  }

  absl::Status OnEnd(const storage::Store& store) override {
    if (!roots_.ok()) return roots_;
    if (wanted_ == Wanted::kLastState) {
      if (absl::Status read = ReadKeys(store, store.current_revision()); !read.ok()) return read;
    }
    return journal_.End(store.current_revision());
  }

 private:
  absl::Status ReadKeys(const storage::Store& store, int64_t revision) {
    journal_.Begin(revision);
    const auto read = [&](const etcdserverpb::RangeRequest& request, etcdserverpb::RangeResponse* response) {
      storage::OpResult result;
      store.Range({.key = request.key(),
                   .range_end = request.range_end(),
                   .limit = request.limit(),
                   .revision = revision,
                   .keys_only = request.keys_only()},
                  &result);
      if (result.ok() && response->ParseFromString(result.body)) return Scratch::GoOn();
      return absl::DataLossError("the keys in the archive cannot be read");
    };
    return selection_.Read(read, revision, [&](const Change& change) { journal_.Add(change); });
  }

  const Selection& selection_;
  const Wanted wanted_;
  Journal& journal_;
  absl::Status roots_;  // the first error of CheckRoot
};

class ArchiveSource final : public Source {
 public:
  ArchiveSource(const SourceContext& context, std::unique_ptr<archive::Target> target, std::string timeline)
      : context_(context), target_(std::move(target)), named_timeline_(std::move(timeline)) {}

  // Reads the names of the files, and chooses the timelines.
  absl::Status List() {
    planner_ = std::make_unique<archive::RecoveryPlanner>(*target_);
    timelines_.clear();
    const absl::StatusOr<std::vector<const archive::Timeline*>> all = planner_->AllListed();
    if (!all.ok()) return all.status();
    const bool takes_any = !context_.cluster || context_.other_cluster;
    std::vector<const archive::Timeline*> chosen;
    if (!named_timeline_.empty() || all->empty() || takes_any) {
      const absl::StatusOr<std::vector<archive::TimelineName>> names = planner_->Timelines(named_timeline_);
      if (!names.ok()) return names.status();
      std::copy_if(all->begin(), all->end(), std::back_inserter(chosen),
                   [&](const archive::Timeline* timeline) {
                     return std::find(names->begin(), names->end(), timeline->name) != names->end();
                   });
    } else {
      chosen = *all;
    }
    const std::vector<const archive::Timeline*> offered = chosen;
    if (!takes_any)
      std::erase_if(chosen, [&](const archive::Timeline* timeline) { return !IsOwn(*timeline); });
    if (chosen.empty()) return OfOtherCluster(offered);
    if (absl::Status clear = KeepLastHistory(chosen); !clear.ok()) return clear;
    for (const archive::Timeline* timeline : chosen)
      timelines_.emplace_back(*timeline).Exclude(timeline->unreadable);
    has_others_ = timelines_.size() < all->size();
    has_earlier_ = std::any_of(all->begin(), std::ranges::find(*all, chosen.front()),
                               [&](const archive::Timeline* timeline) {
                                 return timeline->name.cluster_id == chosen.front()->name.cluster_id;
                               });
    follows_cluster_ = IsOwn(timelines_.back()) && (named_timeline_.empty() || !timelines_.back().next);
    return absl::OkStatus();
  }

  std::string description() const override { return base::StrCat("the archive ", target_->url()); }

  absl::Status ReadState(const Point& point, Journal& journal) override {
    if (point.time && *point.time > WallNow()) {
      return absl::OutOfRangeError(base::StrCat(archive::ShownTime(*point.time), " is in the future"));
    }
    const auto is_reached = [&](const archive::Mark& mark) {
      return point.time ? mark.time >= *point.time : mark.revision >= point.revision;
    };
    if (point.time || (context_.cluster && point.revision <= context_.cluster->revision())) {
      if (absl::Status listed = Await(is_reached); !listed.ok()) return listed;
    }
    const auto has_begun = [&](const archive::Timeline& t) {
      if (t.bases.empty()) return false;
      return point.time ? t.bases.front().mark.time <= *point.time
                        : t.bases.front().mark.revision <= point.revision;
    };
    archive::Wanted wanted{point.time, point.revision, "", WallNow()};
    if (named_timeline_.empty() && has_others_ && std::ranges::none_of(timelines_, has_begun)) {
      if (absl::Status chosen = ChooseEarlierTimeline(wanted); !chosen.ok()) return chosen;
    }
    // The last timeline that has begun by then. The planner says why it does not have the point, if so.
    wanted.timeline = std::find_if(timelines_.rbegin(), timelines_.rend() - 1, has_begun)->directory();
    const absl::StatusOr<archive::RecoveryPlan> plan = planner_->Plan(wanted);
    if (absl::IsNotFound(plan.status()) && has_others_) {
      return absl::NotFoundError(base::StrCat(
          plan.status().message(), ". The archive has further timelines, which `kvctl backup list` shows"));
    }
    if (!plan.ok()) return plan.status();
    JournalFiller filler(context_.selection, JournalFiller::Wanted::kLastState, journal);
    return RunReplay(*plan, filler, &wanted);
  }

  absl::StatusOr<std::vector<int64_t>> FindParts() override {
    // The last writes are not in the archive yet. The cluster has them too, but not their times and users.
    const absl::Status listed =
        Await([&](const archive::Mark& end) { return end.revision >= context_.cluster->revision(); });
    if (!listed.ok()) return listed;
    if (has_earlier_ && named_timeline_.empty()) {
      context_.err
          << "Warning: changes from before the last restore or failover are left out. To read them, add "
             "--other-cluster and --timeline, with a name from `kvctl backup list`\n";
    }
    std::vector<int64_t> parts;
    for (const archive::Timeline& timeline : timelines_) {
      for (archive::RecoveryPlan& plan : archive::PlanEveryBase(timeline)) {
        parts.push_back(plan.base.mark.revision);
        plans_.push_back(std::move(plan));
      }
    }
    if (parts.empty())
      return absl::NotFoundError(base::StrCat(description(), " has no complete base backup yet"));
    if (follows_cluster_ && End().revision < context_.cluster->revision()) {
      present_ = OpenLiveSource(context_, End().revision);
      parts.push_back(context_.cluster->revision() + 1);
    }
    return parts;
  }

  absl::Status CheckEnd() const override {
    if (follows_cluster_) return absl::OkStatus();
    const archive::Timeline& last = timelines_.back();
    absl::Status whole = archive::CheckReachesEnd(last, archive::RestorableRanges(last));
    int64_t known = last.newest ? last.newest->revision : 0;
    for (const archive::SegmentName& segment : last.segments) known = std::max(known, segment.revision);
    const int64_t reached = End().revision;
    if (whole.ok() || known <= reached) return whole;
    return {whole.code(), base::StrCat(whole.message(), ", so the revisions ", reached + 1, " to ", known,
                                       " cannot be read")};
  }

  absl::Status ReadPart(size_t part, Journal& journal) override {
    if (part == plans_.size()) return present_->ReadPart(0, journal);
    const archive::RecoveryPlan& plan = plans_[part];
    const bool continues = part > 0 && plans_[part - 1].directory == plan.directory &&
                           plans_[part - 1].last >= plan.base.mark.index;
    using Wanted = JournalFiller::Wanted;
    JournalFiller filler(context_.selection, continues ? Wanted::kChanges : Wanted::kChangesAlsoOfBase,
                         journal);
    return RunReplay(plan, filler, nullptr);
  }

 private:
  bool IsOwn(const archive::Timeline& timeline) const {
    return context_.cluster && timeline.name.cluster_id == context_.cluster->id() &&
           !timeline.IsOfOtherEpochThan(context_.cluster->epoch());
  }

  // The timeline that a restore would take. Later reads stay in it, because revisions can repeat in another one.
  absl::Status ChooseEarlierTimeline(const archive::Wanted& wanted) {
    const absl::StatusOr<archive::RecoveryPlan> plan = planner_->Plan(wanted);
    if (!plan.ok()) {
      return {plan.status().code(),
              base::StrCat("the current cluster epoch has no base backup that early, and ",
                           plan.status().message())};
    }
    named_timeline_ = plan->directory;
    return List();
  }

  absl::Status OfOtherCluster(const std::vector<const archive::Timeline*>& offered) const {
    return absl::FailedPreconditionError(
        base::StrCat(description(),
                     " is of another cluster, or from before a restore or failover: this cluster has the ID ",
                     base::HexId(context_.cluster->id()), " and the epoch ",
                     archive::ShownEpoch(context_.cluster->epoch()),
                     ". To read it anyway, add --other-cluster and ", archive::DescribeChoices(offered)));
  }

  // The revisions of different epochs say nothing about each other.
  absl::Status KeepLastHistory(std::vector<const archive::Timeline*>& chosen) const {
    const archive::Timeline& last = *chosen.back();
    const std::vector<const archive::Timeline*> choices = archive::ChoicesBeside(last, chosen);
    if (!choices.empty()) {
      return absl::InvalidArgumentError(base::StrCat("several clusters with one cluster ID have written to ",
                                                     target_->url(), " at the same time; choose one with ",
                                                     archive::DescribeChoices(choices)));
    }
    std::erase_if(
        chosen, [&](const archive::Timeline* timeline) { return timeline->IsOfOtherEpochThan(last.epoch); });
    // Where no epoch is recorded, a restore shows in its revisions: they go back.
    for (size_t i = chosen.size() - 1; i > 0; --i) {
      const archive::Timeline& before = *chosen[i - 1];
      if (chosen[i]->bases.empty() || before.segments.empty() ||
          before.segments.back().revision <= chosen[i]->bases.front().mark.revision) {
        continue;
      }
      if (before.epoch != 0 && chosen[i]->epoch != 0) continue;
      chosen.erase(chosen.begin(), chosen.begin() + static_cast<ptrdiff_t>(i));
      break;
    }
    return absl::OkStatus();
  }

  // The last state that can be restored; zeros if there is none.
  archive::Mark End() const {
    for (auto timeline = timelines_.rbegin(); timeline != timelines_.rend(); ++timeline) {
      const std::vector<archive::Range> ranges = archive::RestorableRanges(*timeline);
      if (!ranges.empty()) return ranges.back().last;
    }
    return {};
  }

  // Waits for the next writes of the cluster's leader, if it writes the archive. OK also if the end is not reached.
  absl::Status Await(absl::FunctionRef<bool(const archive::Mark& end)> is_reached) {
    if (!follows_cluster_ || is_reached(End())) return absl::OkStatus();
    const archive::Timeline& last = timelines_.back();
    const WallTime interval = last.writer.sync_interval;
    const WallTime patience = std::min(interval + kWriterDelayMs, kLongestWaitMs);
    if (!last.newest || WallNow() - last.newest->time > interval + patience) return absl::OkStatus();
    context_.err << "waiting for the cluster to archive its last writes" << std::endl;
    for (const absl::Time limit = base::SteadyNow() + absl::Milliseconds(patience);
         base::SteadyNow() < limit && !is_reached(End());) {
      absl::SleepFor(absl::Milliseconds(std::max(kShortestPauseMs, patience / 50)));
      if (absl::Status listed = List(); !listed.ok()) return listed;
    }
    return absl::OkStatus();
  }

  // With `wanted`, a damaged file leads to another plan.
  absl::Status RunReplay(const archive::RecoveryPlan& plan, JournalFiller& filler,
                         const archive::Wanted* wanted) {
    context_.err << "reading the archive from revision " << plan.base.mark.revision << " of "
                 << archive::ShownTime(plan.base.mark.time) << std::endl;
    base::SetLogLevel(base::LogLevel::kError);  // the applier logs as if it were in a member
    absl::Status status;
    {
      Scratch scratch;
      if (absl::Status made = scratch.Create(context_.scratch_dir); !made.ok()) return made;
      scratch.OnSignal([this] { target_->Interrupt(); });
      base::ThreadExecutor apply("apply"), background("background");
      const server::RecoveryOptions options{
          .compare = !context_.skip_hash_check, .make_backup = false, .observer = &filler};
      const server::RecoveryFiles files{base::PosixFileSystem(), scratch.path(), OpenSmallEngine};
      status = (wanted != nullptr
                    ? server::Recover(*planner_, *wanted, options, files, {apply, background}, Scratch::GoOn)
                    : server::Replay(*planner_, plan, options, files, {apply, background}, Scratch::GoOn))
                   .status();
    }
    // The error of an interrupted download would hide its cause.
    if (absl::Status on = Scratch::GoOn(); !on.ok()) return on;
    if (!absl::IsResourceExhausted(status)) return status;
    return absl::ResourceExhaustedError(
        base::StrCat(status.message(), "; --scratch-dir names another directory"));
  }

  const SourceContext& context_;
  const std::unique_ptr<archive::Target> target_;
  std::string named_timeline_;
  std::unique_ptr<archive::RecoveryPlanner> planner_;
  std::vector<archive::Timeline> timelines_;  // ascending, of one epoch; not empty after List
  bool has_others_ = false;                   // the archive has further timelines
  bool has_earlier_ = false;                  // some of them are of an earlier epoch with this cluster ID
  bool follows_cluster_ = false;              // the running cluster continues the last timeline
  std::vector<archive::RecoveryPlan> plans_;  // the parts
  std::unique_ptr<Source> present_;           // the part behind them; may be null
};

}  // namespace

absl::StatusOr<std::unique_ptr<Source>> OpenArchiveSource(const SourceContext& context,
                                                          std::unique_ptr<server::archive::Target> target,
                                                          const std::string& timeline) {
  auto source = std::make_unique<ArchiveSource>(context, std::move(target), timeline);
  if (absl::Status listed = source->List(); !listed.ok()) return listed;
  return std::unique_ptr<Source>(std::move(source));
}

}  // namespace kvd::ctl::undo
