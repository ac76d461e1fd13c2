#include "status/space_report.h"

#include <string_view>

#include "absl/strings/escaping.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "go_format.h"
#include "output/report_rows.h"

namespace kvd::ctl {
namespace {

ReportRow SpaceRow(const std::string& name, const kvdpb::KeySpace& space) {
  return {absl::CHexEscape(name),
          absl::StrFormat("%10d %9s %12d %9s", space.keys(), HumanBytes(static_cast<uint64_t>(space.bytes())),
                          space.old_versions(), HumanBytes(static_cast<uint64_t>(space.old_bytes())))};
}

Node SpaceNode(std::string_view name, const kvdpb::KeySpace& space) {
  return Node::Map(
      name, {Node::Number("keys", space.keys()), Node::Number("bytes", space.bytes()),
             Node::Number("oldVersions", space.old_versions()), Node::Number("oldBytes", space.old_bytes())});
}

Node SpaceList(std::string_view name, const std::vector<kvdpb::PartSpace>& parts) {
  Node list = Node::List(name);
  for (const kvdpb::PartSpace& part : parts) {
    std::vector<Node>& fields = list.Add(SpaceNode("", part.space())).children;
    fields.insert(fields.begin(), Node::Text("name", part.name()));
  }
  return list;
}

kvdpb::KeySpace SpaceOfOthers(const kvdpb::SpaceResponse& space) {
  kvdpb::KeySpace others = space.total();
  for (const kvdpb::PartSpace& part : space.parts()) AddSpace(part.space(), -1, &others);
  return others;
}

}  // namespace

void AddSpace(const kvdpb::KeySpace& part, int times, kvdpb::KeySpace* sum) {
  sum->set_keys(sum->keys() + times * part.keys());
  sum->set_bytes(sum->bytes() + times * part.bytes());
  sum->set_old_versions(sum->old_versions() + times * part.old_versions());
  sum->set_old_bytes(sum->old_bytes() + times * part.old_bytes());
}

std::string DescribeSpace(const std::string& prefix, const kvdpb::SpaceResponse& space,
                          const KubernetesSpace& kubernetes) {
  std::vector<ReportRow> rows = {
      {"", absl::StrFormat("%10s %9s %12s %9s", "keys", "size", "old versions", "size")},
      SpaceRow(prefix.empty() ? "all keys" : absl::StrCat("all of ", prefix), space.total()),
      {""}};
  for (const kvdpb::PartSpace& part : space.parts()) rows.push_back(SpaceRow(part.name(), part.space()));
  const kvdpb::KeySpace others = SpaceOfOthers(space);
  if (others.keys() + others.old_versions() > 0) rows.push_back(SpaceRow("(others)", others));
  const auto add_sums = [&](const char* heading, const std::vector<kvdpb::PartSpace>& sums) {
    if (!sums.empty()) rows.push_back({heading});
    for (const kvdpb::PartSpace& sum : sums) rows.push_back(SpaceRow(sum.name(), sum.space()));
  };
  add_sums("namespaces", kubernetes.namespaces);
  add_sums("resources", kubernetes.resources);
  return AlignRows(rows);
}

Node SpaceTree(const std::string& prefix, const kvdpb::SpaceResponse& space,
               const KubernetesSpace& kubernetes) {
  return Node::Map("",
                   {Node::Text("prefix", prefix), SpaceNode("total", space.total()),
                    SpaceList("parts", {space.parts().begin(), space.parts().end()}),
                    SpaceNode("others", SpaceOfOthers(space)), SpaceList("namespaces", kubernetes.namespaces),
                    SpaceList("resources", kubernetes.resources)});
}

std::string OnlyPartOf(const kvdpb::SpaceResponse& space) {
  if (space.parts_size() != 1) return "";
  const kvdpb::PartSpace& part = space.parts(0);
  const bool is_whole = part.space().keys() == space.total().keys() &&
                        part.space().old_versions() == space.total().old_versions();
  const bool has_parts = part.name().ends_with('/') || part.name().ends_with(':');
  return is_whole && has_parts ? part.name() : "";
}

}  // namespace kvd::ctl
