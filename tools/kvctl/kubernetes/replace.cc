#include "kubernetes/replace.h"

#include <set>

#include "absl/strings/numbers.h"
#include "base/protobuf_wire.h"
#include "common/kubernetes/encodings.h"

namespace kvd::k8s {
namespace {

// Kubernetes has only varints and fields with a length.
std::string WithoutField(std::string_view message, uint32_t number) {
  std::string rest;
  for (base::FieldReader reader(message); reader.Next();) {
    if (reader.field() == number) continue;
    if (reader.type() == base::WireType::kLength) {
      base::AppendBytesField(rest, reader.field(), reader.bytes());
    } else {
      base::AppendVarintField(rest, reader.field(), reader.varint());
    }
  }
  return rest;
}

std::string MergeProtobuf(std::string_view then, std::string_view with_status, uint32_t status,
                          int64_t generation) {
  constexpr uint32_t kObject = 2, kMetadata = 1, kGeneration = 7;
  then.remove_prefix(kProtobufMagic.size());
  with_status.remove_prefix(kProtobufMagic.size());
  const std::string_view earlier = base::BytesOf(then, kObject);
  std::string metadata = WithoutField(base::BytesOf(earlier, kMetadata), kGeneration), object;
  base::AppendInt64Field(metadata, kGeneration, generation);
  base::AppendBytesField(object, kMetadata, metadata);
  object += WithoutField(WithoutField(earlier, kMetadata), status);
  if (status != 0)
    base::AppendBytesField(object, status, base::BytesOf(base::BytesOf(with_status, kObject), status));
  std::string value = std::string(kProtobufMagic) + WithoutField(then, kObject);
  base::AppendBytesField(value, kObject, object);
  return value;
}

// An API server that writes CBOR also reads JSON.
absl::StatusOr<std::string> MergeDocument(std::string_view then, const Node& status, int64_t generation) {
  Node document = (then.starts_with(kCborMagic) ? DecodeCbor(then) : DecodeJson(then)).value_or(Node());
  Node& metadata = document.Add(document.Take("metadata"));
  metadata.Take("generation");
  if (generation != 0) metadata.Add(Node::Number("generation", generation));
  document.Take("status");
  if (!status.name.empty()) document.Add(status);
  std::string json = ToJson(document);
  if (DecodeJson(json) != document)
    return absl::FailedPreconditionError("it has bytes that JSON cannot hold");
  return json;
}

void SortFields(Node& node) {
  for (Node& child : node.children) SortFields(child);
  std::ranges::stable_sort(node.children, {}, &Node::name);
}

struct ObjectParts {
  explicit ObjectParts(std::string_view value) : rest(DecodeObject(value, Extent::kWhole).value_or(Node())) {
    SortFields(rest);
    metadata = rest.Take("metadata");
    status = rest.Take("status");
    if (!absl::SimpleAtoi(metadata.Take("generation").text, &generation) || generation == INT64_MAX)
      generation = 0;
  }

  Node rest, metadata, status;
  int64_t generation = 0;
};

}  // namespace

absl::StatusOr<std::string> Replace(std::string_view now, std::string_view then) {
  // Controllers fill in their spec, and the API server lets nobody take that back.
  static const std::set<std::string_view> kBound = {"Node", "PersistentVolume", "PersistentVolumeClaim",
                                                    "Pod"};
  const ObjectParts live(now), earlier(then);
  const bool is_protobuf = then.starts_with(kProtobufMagic), has_same_spec = live.rest == earlier.rest;
  if (has_same_spec && live.metadata == earlier.metadata) return std::string(now);
  if (is_protobuf != now.starts_with(kProtobufMagic) || live.rest["apiVersion"] != earlier.rest["apiVersion"])
    return absl::FailedPreconditionError("it is stored in another version or encoding now");
  const std::string core_kind = live.rest["apiVersion"].text == "v1" ? live.rest["kind"].text : "";
  if (!has_same_spec && kBound.contains(core_kind))
    return absl::FailedPreconditionError("its spec has changed, and a reset could undo a binding");
  const std::optional<uint32_t> status = StatusField(live.rest);
  if (is_protobuf && !status)
    return absl::FailedPreconditionError("kvctl does not know the status of this kind");
  const int64_t generation = live.generation + (has_same_spec || live.generation == 0 ? 0 : 1);
  // The status of a namespace only says whether it is being deleted.
  if (core_kind == "Namespace" || (generation == earlier.generation && live.status == earlier.status))
    return std::string(then);
  if (is_protobuf) return MergeProtobuf(then, now, *status, generation);
  return MergeDocument(then, live.status, generation);
}

}  // namespace kvd::k8s
