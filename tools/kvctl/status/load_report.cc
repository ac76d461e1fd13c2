#include "status/load_report.h"

#include <algorithm>
#include <map>
#include <optional>
#include <utility>

#include "absl/strings/escaping.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "go_format.h"
#include "output/report_rows.h"

namespace kvd::ctl {
namespace {

using kvdpb::Load;

// Lighter prefixes and clients are not shown.
constexpr double kLeastShare = 0.01;
// A prefix with this share of the one above it takes its place.
constexpr double kNearlyAll = 0.9;

struct NamedLoad {
  std::string name;
  Load load;
  size_t indent = 0;
};
using NamedLoads = std::vector<NamedLoad>;

void Add(const Load& more, Load* sum) {
  sum->set_reads(sum->reads() + more.reads());
  sum->set_writes(sum->writes() + more.writes());
  sum->set_received_bytes(sum->received_bytes() + more.received_bytes());
  sum->set_sent_bytes(sum->sent_bytes() + more.sent_bytes());
}

// As the members weigh it: 4 KiB are as heavy as a request.
double Weight(const Load& load) {
  return load.reads() + load.writes() + (load.received_bytes() + load.sent_bytes()) / 4096;
}

std::string Rate(double per_second) {
  return per_second < 10 ? absl::StrFormat("%.1f", per_second) : absl::StrFormat("%.0f", per_second);
}

ReportRow LoadRow(const NamedLoad& entry) {
  const Load& load = entry.load;
  return {std::string(entry.indent, ' ') +
              (entry.name.empty() ? "(keys without a prefix)" : absl::CHexEscape(entry.name)),
          absl::StrFormat("%9s %9s %10s %10s", Rate(load.reads()), Rate(load.writes()),
                          HumanBytes(static_cast<uint64_t>(load.received_bytes())),
                          HumanBytes(static_cast<uint64_t>(load.sent_bytes())))};
}

Node LoadNode(std::string_view name, const Load& load) {
  const auto rate = [](std::string_view field, double value) {
    return Node::Literal(field, absl::StrFormat("%.2f", value));
  };
  return Node::Map(name,
                   {rate("reads", load.reads()), rate("writes", load.writes()),
                    rate("receivedBytes", load.received_bytes()), rate("sentBytes", load.sent_bytes())});
}

// The prefixes of all members, as a tree that is printed from the heaviest branch on.
class PrefixTree {
 public:
  explicit PrefixTree(const std::vector<kvdpb::TopResponse>& members) {
    for (const kvdpb::TopResponse& member : members) {
      for (const kvdpb::PrefixLoad& prefix : member.prefixes()) {
        if (prefix.parts() == 0) {
          Add(prefix.load(), &everything_);
        } else {
          Add(prefix.load(), &loads_[{prefix.parts(), prefix.prefix()}]);
        }
      }
    }
  }

  NamedLoads Heaviest(double least, size_t most) {
    least_ = least;
    left_ = most;
    NamedLoads shown;
    AddBelow("", 0, 0, shown);
    if (Weight(everything_) >= least && Weight(everything_) > 0) shown.push_back({"", everything_});
    return shown;
  }

 private:
  using Branch = std::pair<const std::pair<uint32_t, std::string>, Load>;

  std::vector<const Branch*> Below(const std::string& prefix, uint32_t parts) const {
    std::vector<const Branch*> nodes;
    for (auto it = loads_.lower_bound({parts + 1, prefix});
         it != loads_.end() && it->first.first == parts + 1 && it->first.second.starts_with(prefix); ++it) {
      if (Weight(it->second) >= least_ && Weight(it->second) > 0) nodes.push_back(&*it);
    }
    std::sort(nodes.begin(), nodes.end(),
              [](const Branch* a, const Branch* b) { return Weight(a->second) > Weight(b->second); });
    return nodes;
  }

  void AddBelow(const std::string& prefix, uint32_t parts, size_t indent, NamedLoads& shown) {
    for (const Branch* node : Below(prefix, parts)) {
      for (;;) {
        const std::vector<const Branch*> inner = Below(node->first.second, node->first.first);
        if (inner.empty() || Weight(inner[0]->second) < kNearlyAll * Weight(node->second)) break;
        node = inner[0];
      }
      if (left_ == 0) return;
      --left_;
      const auto& [depth, name] = node->first;
      shown.push_back({name, node->second, indent});
      AddBelow(name, depth, indent + 2, shown);
    }
  }

  std::map<std::pair<uint32_t, std::string>, Load> loads_;  // by parts and prefix
  Load everything_;
  double least_ = 0;
  size_t left_ = 0;
};

NamedLoads HeaviestOf(const std::map<std::string, Load>& loads, double least, size_t most) {
  NamedLoads sorted;
  for (const auto& [name, load] : loads) {
    if (Weight(load) >= least) sorted.push_back({name, load});
  }
  std::stable_sort(sorted.begin(), sorted.end(),
                   [](const NamedLoad& a, const NamedLoad& b) { return Weight(a.load) > Weight(b.load); });
  sorted.resize(std::min(most, sorted.size()));
  return sorted;
}

// The furthest first. A client has an entry for each member at which it is behind.
std::vector<kvdpb::WatchLag> FurthestBehind(const std::vector<kvdpb::TopResponse>& members, size_t most) {
  std::vector<kvdpb::WatchLag> lags;
  for (const kvdpb::TopResponse& member : members)
    lags.insert(lags.end(), member.behind().begin(), member.behind().end());
  std::ranges::stable_sort(lags, std::greater(), &kvdpb::WatchLag::revisions);
  lags.resize(std::min(most, lags.size()));
  return lags;
}

// The load of all members together.
struct LoadSummary {
  Load total;
  std::vector<std::pair<std::string, NamedLoads>> sections;
};

LoadSummary SummarizeLoad(const std::vector<kvdpb::TopResponse>& members, size_t most,
                          std::string_view root) {
  LoadSummary summary;
  std::map<std::string, Load> clients, namespaces, resources;
  for (const kvdpb::TopResponse& member : members) {
    Add(member.total(), &summary.total);
    for (const kvdpb::ClientLoad& client : member.clients()) {
      Add(client.load(), &clients[ClientName(client.user(), client.address())]);
    }
    for (const kvdpb::PrefixLoad& prefix : member.prefixes()) {
      // A request is counted in each of its prefixes, so only those count that end with the wanted part.
      const std::optional<k8s::KeyParts> parts = k8s::SplitKey(root, prefix.prefix());
      if (!parts || !parts->name.empty()) continue;
      Add(prefix.load(), parts->name_space.empty() ? &resources[std::string(parts->resource)]
                                                   : &namespaces[std::string(parts->name_space)]);
    }
  }
  const double least = kLeastShare * Weight(summary.total);
  summary.sections = {{"clients", HeaviestOf(clients, least, most)},
                      {"keys", PrefixTree(members).Heaviest(least, most)},
                      {"namespaces", HeaviestOf(namespaces, 0, most)},
                      {"resources", HeaviestOf(resources, 0, most)}};
  return summary;
}

}  // namespace

std::string ClientName(const std::string& user, const std::string& address) {
  return user.empty() ? address : absl::StrCat(user, " at ", address);
}

std::string DescribeLoad(const std::vector<kvdpb::TopResponse>& members, size_t most, std::string_view root) {
  const LoadSummary summary = SummarizeLoad(members, most, root);
  std::vector<ReportRow> rows = {
      {"per second", absl::StrFormat("%9s %9s %10s %10s", "reads", "writes", "received", "sent")},
      LoadRow({"all requests", summary.total})};
  for (const auto& [heading, loads] : summary.sections) {
    if (!loads.empty() || heading == "clients" || heading == "keys") rows.push_back({heading});
    for (const NamedLoad& load : loads) rows.push_back(LoadRow(load));
  }
  const std::vector<kvdpb::WatchLag> lags = FurthestBehind(members, most);
  if (!lags.empty())
    rows.push_back({"behind", absl::StrFormat("%9s %9s  %s", "watches", "revisions", "key")});
  for (const kvdpb::WatchLag& lag : lags) {
    rows.push_back(
        {absl::CHexEscape(ClientName(lag.user(), lag.address())),
         absl::StrFormat("%9d %9d  %s", lag.watches(), lag.revisions(), absl::CHexEscape(lag.key()))});
  }
  return AlignRows(rows);
}

Node LoadTree(const std::vector<kvdpb::TopResponse>& members, size_t most, std::string_view root) {
  const LoadSummary summary = SummarizeLoad(members, most, root);
  Node tree = Node::Map("", {LoadNode("total", summary.total)});
  for (const auto& [heading, loads] : summary.sections) {
    Node& list = tree.Add(Node::List(heading));
    for (const NamedLoad& entry : loads) {
      std::vector<Node>& fields = list.Add(LoadNode("", entry.load)).children;
      fields.insert(fields.begin(), Node::Text("name", entry.name));
    }
  }
  Node& behind = tree.Add(Node::List("behind"));
  for (const kvdpb::WatchLag& lag : FurthestBehind(members, most)) {
    behind.Add(Node::Map("", {Node::Text("name", ClientName(lag.user(), lag.address())),
                              Node::Number("watches", lag.watches()),
                              Node::Number("revisions", lag.revisions()), Node::Text("key", lag.key())}));
  }
  return tree;
}

}  // namespace kvd::ctl
