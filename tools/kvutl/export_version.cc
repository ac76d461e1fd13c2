#include "export_version.h"

#include <string>
#include <string_view>
#include <utility>

#include "base/json.h"
#include "common/formats/parse_request.h"
#include "membershippb/membership.pb.h"
#include "server/requests/log_entry.h"

namespace kvd::utl {
namespace {

using server::RequestField;

constexpr std::string_view kClusterVersionRow = "clusterVersion";
constexpr server::Version kFirstWithStorageVersion{3, 6, 0};

bool IsAbove(std::string_view version, const server::Version& limit) {
  return server::ParseVersion(version).value_or(limit).Cluster() > limit;
}

bool HasTargetAbove(std::string_view downgrade, const server::Version& limit) {
  const absl::StatusOr<base::Json> row = base::ParseJson(downgrade);
  if (!row.ok()) return false;
  const auto target = row->find("target-version");
  return target != row->end() && target->is_string() && IsAbove(target->get<std::string>(), limit);
}

// Empty for a change of the members.
server::LogRequest RequestIn(const wal::Entry& entry) {
  server::LogRequest logged;
  return entry.type == 0 && server::DecodeLogEntry(entry.data.view(), &logged) ? logged
                                                                               : server::LogRequest();
}

class ImageOfVersion final : public storage::StoreImage {
 public:
  ImageOfVersion(std::unique_ptr<StoreImage> image, const server::Version& limit)
      : image_(std::move(image)), limit_(limit) {}

  storage::AppliedState applied() const override { return image_->applied(); }
  int64_t revision() const override { return image_->revision(); }
  int64_t compact_revision() const override { return image_->compact_revision(); }
  const std::string& conf_state() const override { return image_->conf_state(); }
  void SetSizesOnly(bool sizes_only) override { image_->SetSizesOnly(sizes_only); }

  void ForEachRecord(Visitor visit, const Position& after) override {
    const auto limited = [&](std::string_view bucket, std::string_view key, std::string_view value) {
      if (bucket == "meta" && key == "storageVersion" && IsAbove(value, limit_))
        return limit_ < kFirstWithStorageVersion || visit(bucket, key, limit_.ToString());
      if (bucket == "cluster" && key == kClusterVersionRow && IsAbove(value, limit_))
        return visit(bucket, key, limit_.ToString());
      if (bucket == "cluster" && key == "downgrade" && HasTargetAbove(value, limit_)) return true;
      return visit(bucket, key, value);
    };
    image_->ForEachRecord(limited, after);
  }

 private:
  const std::unique_ptr<StoreImage> image_;
  const server::Version limit_;
};

}  // namespace

server::Version OldestEtcdFor(const storage::Store& store, const std::vector<wal::Entry>& log) {
  std::string version;
  store.GetTable(storage::Table::kCluster, kClusterVersionRow, &version);
  const uint64_t applied = store.applied().index;
  for (const wal::Entry& entry : log) {
    if (entry.index <= applied) continue;
    const server::LogRequest logged = RequestIn(entry);
    membershippb::ClusterVersionSetRequest set;
    if (logged.field == RequestField::kClusterVersionSet && ParseRequest(logged.request, &set))
      version = set.ver();
  }
  return server::StorageVersion(server::ParseVersion(version).value_or(server::kMinClusterVersion));
}

std::unique_ptr<storage::StoreImage> LimitVersion(std::unique_ptr<storage::StoreImage> image,
                                                  const server::Version& limit) {
  return std::make_unique<ImageOfVersion>(std::move(image), limit);
}

std::vector<wal::Entry> LimitVersion(std::vector<wal::Entry> entries, const server::Version& limit) {
  for (wal::Entry& entry : entries) {
    const server::LogRequest logged = RequestIn(entry);
    const auto limit_request = [&](auto request) {
      if (!ParseRequest(logged.request, &request) || !IsAbove(request.ver(), limit)) return;
      request.set_ver(limit.ToString());
      entry.data = base::SharedBytes(
          server::EncodeLogEntry(logged.id, logged.field, request.SerializeAsString(), logged.caller));
    };
    if (logged.field == RequestField::kClusterVersionSet)
      limit_request(membershippb::ClusterVersionSetRequest());
    if (logged.field == RequestField::kDowngradeInfoSet)
      limit_request(membershippb::DowngradeInfoSetRequest());
  }
  return entries;
}

}  // namespace kvd::utl
