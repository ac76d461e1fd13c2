// `member diff` and `member repair`: for members whose data differ.
#include <algorithm>
#include <deque>
#include <map>
#include <optional>
#include <set>

#include "absl/time/clock.h"
#include "base/log.h"
#include "base/steady_time.h"
#include "base/strings.h"
#include "command.h"
#include "common/formats/service_phase.h"
#include "etcdserverpb/rpc.pb.h"
#include "go_format.h"
#include "kvdpb/care.pb.h"
#include "members/member_names.h"
#include "status/cluster_facts.h"

namespace kvd::ctl {
namespace {

// The keys of one member at one revision, page by page.
struct StoredKeys {
  const MemberFacts* member = nullptr;
  std::deque<mvccpb::KeyValue> page = {};
  std::optional<std::string> next = std::string(1, '\0');  // nothing after the last page

  Exit Fill(Session& session, int64_t revision) {
    if (!page.empty() || !next) return Success();
    constexpr int kKeysPerRead = 200;
    etcdserverpb::RangeRequest request;
    request.set_key(*next);
    request.set_range_end(std::string(1, '\0'));
    request.set_limit(kKeysPerRead);
    request.set_revision(revision);
    request.set_serializable(true);
    etcdserverpb::RangeResponse response;
    const Status read =
        session.client().CallEndpoint(member->endpoint, request, &response, std::nullopt, kAsStoredKey);
    if (!read.ok())
      return Fail(kExitError,
                  base::StrCat("cannot read the keys of ", NameOf(*member), ": ", ErrorText(read)));
    page.assign(response.kvs().begin(), response.kvs().end());
    next = response.more() && !page.empty() ? std::optional(page.back().key() + '\0') : std::nullopt;
    return Success();
  }
};

// Takes the key from the members that have it. Prints and returns their versions if they differ. Values may be secret.
std::optional<Node> CompareKey(const std::string& key, std::vector<StoredKeys>& members, std::ostream& out) {
  std::vector<std::string> values;
  std::map<std::string, std::string> holders;  // by version
  Node versions = Node::List("versions");
  for (StoredKeys& keys : members) {
    std::string version = "missing";
    Node& entry = versions.Add(Node::Map("", {Node::Text("member", NameOf(*keys.member))}));
    if (!keys.page.empty() && keys.page.front().key() == key) {
      const mvccpb::KeyValue& kv = keys.page.front();
      const auto number = std::find(values.begin(), values.end(), kv.value()) - values.begin();
      if (number == std::ssize(values)) values.push_back(kv.value());
      version = base::StrCat("value ", number + 1, " (", kv.value().size(), " bytes), created ",
                             kv.create_revision(), ", modified ", kv.mod_revision(), ", version ",
                             kv.version(), ", lease ", base::HexId(static_cast<uint64_t>(kv.lease())));
      entry.children.insert(
          entry.children.end(),
          {Node::Number("valueNumber", number + 1), CountNode("bytes", kv.value().size()),
           Node::Number("createRevision", kv.create_revision()),
           Node::Number("modRevision", kv.mod_revision()), Node::Number("version", kv.version()),
           IdNode("lease", static_cast<uint64_t>(kv.lease()))});
      keys.page.pop_front();
    }
    std::string& names = holders[version];
    base::StrAppend(&names, names.empty() ? "" : ", ", NameOf(*keys.member));
  }
  if (holders.size() == 1) return std::nullopt;
  out << Quote(key) << "\n";
  for (const auto& [version, names] : holders) out << "  " << names << ": " << version << "\n";
  return Node::Map("", {Node::Text("key", key), std::move(versions)});
}

void ReportCopies(const ClusterFacts& facts, CommandOutput& output) {
  Node copies = Node::List("copies");
  std::map<uint64_t, std::string> names;
  for (const MemberFacts& member : facts.members) names[member.id] = NameOf(member);
  for (const auto& [id, report] : facts.reports) {
    const uint64_t source = report.copied_from();
    if (source == 0) continue;
    const std::string from = names.contains(source) ? names[source] : base::HexId(source);
    copies.Add(Node::Map("", {Node::Text("member", names[id]), Node::Text("from", from),
                              CountNode("index", report.copied_at_index())}));
    output.text() << "The database of " << names[id] << " was copied from " << from << " at log index "
                  << report.copied_at_index() << ", with any errors that it had then.\n";
  }
  output.SetOne(std::move(copies));
}

class MemberDiffCommand final : public Command {
 public:
  Exit Run(Session& session, const std::vector<std::string>& args) override {
    if (!args.empty()) return Fail(kExitBadArgs, "member diff takes no arguments");
    ClusterFacts facts;
    if (Exit exit = AskCluster(session, &facts); !exit.ok()) return exit;
    std::vector<StoredKeys> members;
    std::vector<std::string> not_compared;
    int64_t revision = INT64_MAX;
    for (const MemberFacts& member : facts.members) {
      if (!member.status || member.status->header().member_id() != member.id) {
        session.out() << NameOf(member) << " does not respond, and is not compared.\n";
        not_compared.push_back(NameOf(member));
        continue;
      }
      members.push_back({&member});
      revision = std::min(revision, member.status->header().revision());
    }
    if (members.empty()) return Fail(kExitError, "no member responds at its client URL");
    int64_t different = 0;
    Node differences = Node::List("keys");
    while (true) {
      std::optional<std::string> first;
      for (StoredKeys& keys : members) {
        if (Exit exit = keys.Fill(session, revision); !exit.ok()) return exit;
        if (!keys.page.empty() && (!first || keys.page.front().key() < *first))
          first = keys.page.front().key();
      }
      if (!first) break;
      std::optional<Node> difference = CompareKey(*first, members, session.out());
      different += difference ? 1 : 0;
      if (difference && session.output().wants_result()) differences.Add(*std::move(difference));
    }
    session.out() << "Keys that differ at revision " << revision << ": " << different << "\n";
    const bool by_digests = std::any_of(facts.reports.begin(), facts.reports.end(),
                                        [](const auto& report) { return report.second.members_differ(); });
    if (by_digests && different == 0)
      session.out()
          << "The digests differ all the same. The members' logs name the part, such as leases or users.\n";
    const bool equal = different == 0 && !by_digests && not_compared.empty();
    session.output().Set({BoolNode("equal", equal), Node::Number("revision", revision),
                          BoolNode("digestsDiffer", by_digests), TextsNode("notCompared", not_compared)});
    session.output().SetOne(std::move(differences));
    ReportCopies(facts, session.output());
    return equal ? Success() : Fail(kExitError, "");
  }
};

class MemberRepairCommand final : public Command {
 public:
  void DefineFlags(FlagSet& flags) override {
    flags.String("from", &from_,
                 "the voter whose database is copied; by default one that agrees with the majority");
    flags.Duration("wait", &wait_, "how long to wait for the repair");
  }

  Exit Run(Session& session, const std::vector<std::string>& args) override {
    if (args.size() != 1) return Fail(kExitBadArgs, "member repair needs the name or ID of the member");
    uint64_t id = 0;
    uint64_t source = 0;
    ClusterFacts facts;
    Exit exit = FindMemberId(session.client(), args[0], &id);
    if (exit.ok() && !from_.empty()) exit = FindMemberId(session.client(), from_, &source);
    if (exit.ok()) exit = AskCluster(session, &facts);
    if (!exit.ok()) return exit;
    const auto member = std::ranges::find(facts.members, id, &MemberFacts::id);
    if (member != facts.members.end() && member->has_failed)
      return Fail(kExitError, base::StrCat(args[0], " gives no status: ", member->error));
    if (member == facts.members.end() || !member->status || member->status->header().member_id() != id ||
        !facts.reports.contains(id)) {
      return Fail(kExitError,
                  args[0] + " does not respond, or is etcd. Start it, or use `kvctl member recover`");
    }
    kvdpb::RepairRequest request;
    request.set_source(source);
    kvdpb::RepairResponse response;
    const Status asked = session.client().CallEndpoint(member->endpoint, request, &response);
    if (asked.code() == Code::kNotFound)
      return Fail(kExitError, "the copy must come from another voting member");
    return asked.ok() ? Await(session, *member, response.repairs()) : Fail(kExitError, ErrorText(asked));
  }

 private:
  Exit Await(Session& session, const MemberFacts& member, uint64_t earlier_repairs) const {
    constexpr absl::Duration kPoll = absl::Milliseconds(250);
    std::set<std::string> said;
    session.output().Set(
        {Node::Text("name", NameOf(member)), IdNode("id", member.id), BoolNode("repaired", false)});
    for (const absl::Time end = base::SteadyNow() + wait_; base::SteadyNow() < end; absl::SleepFor(kPoll)) {
      const kvdpb::ProblemsResponse all = AskProblems(session.client(), member.endpoint);
      if (all.reports().empty()) continue;
      if (all.reports(0).repairs() > earlier_repairs && all.reports(0).serves()) {
        session.out() << NameOf(member) << " has a new database, and serves.\n";
        session.output().SetOne(BoolNode("repaired", true));
        return Success();
      }
      for (const kvdpb::Problem& problem : all.reports(0).problems()) {
        if (said.insert(problem.what()).second) session.out() << problem.what() << "\n" << std::flush;
      }
    }
    return Fail(kExitError,
                "the repair is not finished. The member keeps trying until it restarts; see `kvctl status`");
  }

  std::string from_;
  absl::Duration wait_ = absl::Minutes(10);
};

}  // namespace

std::vector<CommandEntry> RepairCommands() {
  return {
      {"member diff", "", "show the keys that differ between members, and whose database is a copy",
       [] { return std::make_unique<MemberDiffCommand>(); }},
      {"member repair", "MEMBER", "replace the database of a running member by a copy of another one",
       [] { return std::make_unique<MemberRepairCommand>(); }},
  };
}

}  // namespace kvd::ctl
