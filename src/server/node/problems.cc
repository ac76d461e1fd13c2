#include "server/node/problems.h"

#include <memory>
#include <set>
#include <utility>

#include "absl/strings/escaping.h"
#include "base/log.h"
#include "base/strings.h"
#include "base/utf8.h"
#include "kvdpb/care.pb.h"
#include "server/membership/member_word.h"
#include "server/node/cluster/failover.h"
#include "server/node/disk_watch.h"
#include "server/node/integrity/digest_check.h"
#include "server/node/integrity/repair.h"
#include "server/node/node.h"
#include "server/node/peers/peer_paths.h"

namespace kvd::server {
namespace {

constexpr base::Nanos kReportTimeout = std::chrono::seconds(1);
constexpr base::Nanos kNoticeableWait = std::chrono::seconds(1);
constexpr uint64_t kQuotaWarningPercent = 80;

std::string InMilliseconds(base::Nanos time) {
  return base::StrCat(time / std::chrono::milliseconds(1), " ms");
}

}  // namespace

std::string Problems::NameOf(uint64_t member) const {
  const std::shared_ptr<const ClusterView> view = node_.cluster().View();
  const Member* const found = view->Find(member);
  return found == nullptr || found->name.empty() ? base::HexId(member) : found->name;
}

kvdpb::Report Problems::Own() const {
  kvdpb::Report report = node_.service().Describe();
  const RepairRecord record = node_.repair().record();
  report.set_copied_from(record.copied_from);
  report.set_copied_at_index(record.copied_at);
  report.set_repairs(record.repairs);
  report.set_members_differ(node_.trust() != Trust::kTrusted);
  // A path need not be UTF-8.
  const auto valid = [](const std::string& text) {
    return base::IsUtf8(text) ? text : absl::CHexEscape(text);
  };
  const Add add = [&](const char* code, const std::string& what, const std::string& next) {
    kvdpb::Problem& problem = *report.add_problems();
    problem.set_what(valid(base::StrCat(NameOf(node_.member_id()), " ", what, ".")));
    problem.set_next(valid(next));
    problem.set_code(code);
  };
  const std::string displacement = node_.disk_watch().displacement();
  if (!displacement.empty()) {
    add("dataDirectoryLost", "has lost its data directory, and writes nothing: " + displacement,
        "Move the directory back. If it is deleted and no other member has the data, run `kvctl snapshot "
        "save FILE` before you stop the member. A restart uses what is at that path then, and may found an "
        "empty cluster.");
  } else {
    OfData(add);
    OfDisk(add);
  }
  if (node_.service().phase() == ServicePhase::kOutOfService && displacement.empty()) {
    add("outOfService", "is out of service: it votes, and sends clients to other members",
        "It returns by itself when the cause is gone and it has caught up.");
  }
  OfPeers(add);
  for (const auto& source : sources_) source(add);
  return report;
}

void Problems::OfData(const Add& add) const {
  const Repair& repair = node_.repair();
  const std::string command =
      base::StrCat("`kvctl member repair ", MemberWord(NameOf(node_.member_id()), node_.member_id()), "`");
  if (const std::string damage = repair.damage(); !damage.empty() && node_.disk_watch().awaits_reads()) {
    add("databaseUnreadable", "cannot read its database: " + damage,
        "Check the disk. The member verifies the files again, and continues if they are intact. If the error "
        "stays "
        "and no other member has the data: stop it, and run `kvutl salvage`.");
  } else if (!damage.empty()) {
    add("databaseDamaged", "has a damaged database: " + damage,
        base::StrCat("Check the disk. If no repair runs: ", command,
                     ". If no other member has the data: stop it, and run `kvutl salvage`."));
  }
  if (repair.running()) {
    add("repairRunning", "is receiving a copy of another member's database", "Wait.");
  } else if (const std::string obstacle = repair.obstacle(); repair.wanted() && !obstacle.empty()) {
    add("repairWaiting", "waits for a repair: " + obstacle, "It tries again by itself.");
  }
  const DigestCheck::Stats digests = node_.integrity().stats();
  if (node_.trust() == Trust::kDiffers) {
    add("dataDiffer", "has other data than the majority",
        base::StrCat("`kvctl member diff` shows the keys. If the majority is right: ", command, "."));
  } else if (digests.in_doubt || digests.disputed) {
    add(digests.disputed ? "dataDisputed" : "dataInDoubt",
        digests.disputed ? "has other data than another member, and no majority agrees"
                         : "differed from another member at the last comparison",
        "`kvctl member diff` shows the keys. Then: `kvctl member repair WRONG --from=RIGHT`.");
  }
}

void Problems::OfDisk(const Add& add) const {
  const LogWriter& log = node_.replica().log_writer();
  const SpaceGuard& space = node_.space();
  if (log.is_full() || space.disk_nearly_full()) {
    add("diskFull",
        base::StrCat("has only ", space.disk_free().value_or(0) >> 20,
                     " MiB of free disk space, and refuses writes"),
        "Add disk space, or delete keys and run `kvctl compaction REVISION`.");
  } else if (const uint64_t percent = 100 * space.db_size() / std::max<uint64_t>(space.max_db_size(), 1);
             percent >= kQuotaWarningPercent && !node_.has_no_space()) {
    add("quotaNearlyFull", base::StrCat("has a database that is ", percent, " % full"),
        "Raise --quota-backend-bytes, or delete keys and compact the history, before writes are refused.");
  }
  const char* const check = "Check the disk, and which other programs use it.";
  if (log.waiting_for() > kNoticeableWait) {
    add("logStalled",
        base::StrCat("has waited ", InMilliseconds(log.waiting_for()), " for a sync of its log"), check);
  } else if (node_.service().stalled_for() > kNoticeableWait && !node_.repair().wanted()) {
    add("databaseStalled",
        base::StrCat("has waited ", InMilliseconds(node_.service().stalled_for()), " for its database"),
        check);
  } else if (const base::Nanos sync = log.slow_writes(); sync > base::Nanos(0)) {
    add("slowDisk", "has a slow disk: a sync of its log takes " + InMilliseconds(sync), check);
  }
}

void Problems::OfPeers(const Add& add) const {
  if (const std::string rival = node_.failover().Rival(); !rival.empty()) {
    add("rivalSuccessor",
        base::StrCat("and the member at ", rival,
                     " take different writes: one has been restored or has begun empty, or they have both "
                     "taken over in a failover"),
        "Save a backup of each. Stop one side, then `kvctl member recover NAME` for its members. With a "
        "cluster file, follow \"A disk is lost\" in docs/recovery.md for them instead.");
  }
  std::set<uint64_t> receivers;
  for (const auto& [to, sent, bytes] : node_.snapshots().Sending()) {
    receivers.insert(to);
    add("sendingSnapshot",
        base::StrCat("is sending a snapshot to ", NameOf(to), ": ", sent >> 20, " of ", bytes >> 20, " MiB"),
        "Wait.");
  }
  for (const RaftDriver::Lag& lag : node_.replica().driver().Lags()) {
    if (lag.time <= kNoticeableWait || receivers.contains(lag.follower) ||
        !network_.ActiveSince(lag.follower))
      continue;
    add("slowPeer",
        base::StrCat("has a slow peer: ", NameOf(lag.follower), " has acknowledged no entry for ",
                     InMilliseconds(lag.time)),
        "Check the disk of that member, and the network between them.");
  }
}

void Problems::Collect(std::function<void(const kvdpb::ProblemsResponse&)> done) const {
  struct Round {
    base::Mutex mutex;
    kvdpb::ProblemsResponse all;
    size_t waiting = 0;
  };
  std::vector<Member> others = node_.cluster().View()->Members();
  std::erase_if(others, [this](const Member& member) {
    return member.id == node_.member_id() || !network_.ActiveSince(member.id);
  });
  const auto round = std::make_shared<Round>();
  *round->all.add_reports() = Own();
  round->waiting = others.size();
  if (others.empty()) return done(round->all);
  for (const Member& member : others) {
    network_.Ask(member.peer_urls, {"GET", std::string(peer_path::kProblems), {}, kReportTimeout},
                 [this, round, done, id = member.id](const absl::StatusOr<PeerAnswer>& response) {
                   const base::MutexLock lock(round->mutex);
                   if (auto report = node_.service().Decode(id, response))
                     *round->all.add_reports() = *std::move(report);
                   if (--round->waiting == 0) done(round->all);
                 });
  }
}

}  // namespace kvd::server
