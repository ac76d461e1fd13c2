#include "kubernetes/managers.h"

#include <algorithm>
#include <vector>

#include "absl/time/time.h"
#include "base/protobuf_wire.h"
#include "common/kubernetes/encodings.h"

namespace kvd::k8s {
namespace {

struct ManagerEntry {
  std::string manager, operation, subresource;
  int64_t time = 0;        // seconds since 1970; 0: it has none
  size_t field_bytes = 0;  // of its set of fields

  // Whether this entry shows no write since the version that had `old`.
  bool Repeats(const ManagerEntry& old) const {
    return manager == old.manager && operation == old.operation && subresource == old.subresource &&
           time == old.time && field_bytes <= old.field_bytes;
  }
};

struct ManagedObject {
  std::vector<ManagerEntry> entries;
  std::string generation;
  bool is_being_deleted = false;

  size_t FieldBytes() const {
    size_t bytes = 0;
    for (const ManagerEntry& entry : entries) bytes += entry.field_bytes;
    return bytes;
  }
};

// The numbers are those of ObjectMeta and ManagedFieldsEntry in fields.inc.
ManagedObject ManagedInProtobuf(std::string_view envelope) {
  using base::BytesOf;
  ManagedObject object;
  for (base::FieldReader field(BytesOf(BytesOf(envelope, 2), 1)); field.Next();) {
    if (field.field() == 7) object.generation = std::to_string(field.varint());
    if (field.type() != base::WireType::kLength) continue;
    if (field.field() == 9 && !field.bytes().empty()) object.is_being_deleted = true;
    if (field.field() != 17) continue;
    const std::string_view entry = field.bytes();
    base::FieldReader time(BytesOf(entry, 4));
    object.entries.push_back({std::string(BytesOf(entry, 1)), std::string(BytesOf(entry, 2)),
                              std::string(BytesOf(entry, 8)),
                              time.Next() && time.field() == 1 ? static_cast<int64_t>(time.varint()) : 0,
                              BytesOf(entry, 7).size()});
  }
  return object;
}

ManagedObject ManagedIn(std::string_view value) {
  if (value.starts_with(kProtobufMagic)) return ManagedInProtobuf(value.substr(kProtobufMagic.size()));
  if (value.find("managedFields") == std::string_view::npos) return {};
  const Node document =
      (value.starts_with(kCborMagic) ? DecodeCbor(value) : DecodeJson(value)).value_or(Node());
  const Node& metadata = document["metadata"];
  ManagedObject object{
      {}, metadata["generation"].text, metadata["deletionTimestamp"].type == Node::Type::kText};
  for (const Node& entry : metadata["managedFields"].children) {
    absl::Time time;
    const bool has_time = absl::ParseTime(absl::RFC3339_full, entry["time"].text, &time, nullptr);
    object.entries.push_back({entry["manager"].text, entry["operation"].text, entry["subresource"].text,
                              has_time ? absl::ToUnixSeconds(time) : 0, ToJson(entry["fieldsV1"]).size()});
  }
  return object;
}

}  // namespace

std::set<std::string> ManagersOf(std::string_view value, const std::optional<std::string>& before) {
  ManagedObject now = ManagedIn(value);
  if (now.entries.empty()) return {};
  const ManagedObject old = before ? ManagedIn(*before) : now;
  const auto is_old = [&](const ManagerEntry& entry) {
    return std::ranges::any_of(old.entries, [&](const ManagerEntry& other) { return entry.Repeats(other); });
  };
  if (!std::ranges::all_of(now.entries, is_old)) {
    std::erase_if(now.entries, is_old);
  } else if (now.is_being_deleted || now.FieldBytes() < old.FieldBytes()) {
    return {};  // neither a deletion nor the removal of a field gets an entry
  }
  const int64_t newest = std::ranges::max(now.entries, {}, &ManagerEntry::time).time;
  std::set<std::string> managers;
  for (const ManagerEntry& entry : now.entries) {
    // A write of the status keeps the generation. The entry of `kubectl scale` has no time.
    if (entry.subresource == "status" && now.generation != old.generation) continue;
    if ((entry.time == newest || entry.time == 0) && !entry.manager.empty()) managers.insert(entry.manager);
  }
  return managers;
}

}  // namespace kvd::k8s
