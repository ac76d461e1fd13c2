#include "undo/selection.h"

#include <algorithm>
#include <optional>

#include "base/key_interval.h"
#include "base/strings.h"
#include "kubernetes/keys.h"
#include "kubernetes/roots.h"
#include "output/tree.h"

namespace kvd::ctl::undo {
namespace {

// A request can limit only the number of keys. So that number follows the size of the last page.
constexpr int64_t kPageBytes = 4 << 20;
constexpr int64_t kFirstPageKeys = 16;
constexpr int64_t kMostPageKeys = 1000;

absl::Status ReadPages(ReadRange read, const std::string& key, const std::string& range_end, int64_t revision,
                       absl::FunctionRef<void(const Change&)> visit) {
  etcdserverpb::RangeRequest request;
  request.set_key(key);
  request.set_range_end(range_end);
  request.set_revision(revision);
  request.set_limit(kFirstPageKeys);
  while (true) {
    etcdserverpb::RangeResponse page;
    if (absl::Status got = read(request, &page); !got.ok()) return got;
    for (const mvccpb::KeyValue& kv : page.kvs()) visit(ChangeOf(kv));
    if (!page.more() || page.kvs().empty()) return absl::OkStatus();
    request.set_key(page.kvs().rbegin()->key() + '\0');
    const int64_t fitting = kPageBytes * page.kvs_size() / static_cast<int64_t>(page.ByteSizeLong());
    request.set_limit(std::clamp<int64_t>(fitting, 1, kMostPageKeys));
  }
}

}  // namespace

Change ChangeOf(const mvccpb::KeyValue& kv) {
  return {kv.key(), kv.value(), kv.mod_revision(), kv.version(), kv.create_revision(), kv.lease()};
}

Selection Selection::Key(const std::string& key) {
  Selection selection;
  selection.key_ = key;
  selection.description_ = base::StrCat("the key ", Printable(key));
  return selection;
}

Selection Selection::Prefix(const std::string& prefix) {
  Selection selection;
  selection.key_ = prefix.empty() ? std::string(1, '\0') : prefix;
  selection.range_end_ = base::PrefixRangeEnd(prefix);
  selection.description_ = prefix.empty() ? "all keys" : base::StrCat("the prefix ", Printable(prefix));
  return selection;
}

Selection Selection::Namespace(const std::string& root, const std::string& name, bool is_named) {
  Selection selection = Prefix(root);
  selection.assumes_root_ = !is_named;
  selection.namespace_ = name;
  selection.namespace_key_ = base::StrCat(root, "namespaces/", name);
  selection.description_ = base::StrCat("the namespace ", Printable(name), " in ", Printable(root));
  return selection;
}

bool Selection::Contains(std::string_view candidate) const {
  if (!is_namespace()) return base::KeyInterval::FromRequest(key_, range_end_).Contains(candidate);
  const std::optional<k8s::KeyParts> parts = k8s::SplitKey(key_, candidate);
  // The name of an object has no slash. Such a key is of another API server, whose root is below this one.
  return candidate == namespace_key_ ||
         (parts && parts->name_space == namespace_ && parts->name.find('/') == std::string_view::npos);
}

absl::Status Selection::CheckRoot(std::string_view any_key) const {
  const std::string_view root = assumes_root_ ? k8s::RootShownBy(any_key) : "";
  // Below the root, another object can have such a key.
  if (root.empty() || root.starts_with(key_)) return absl::OkStatus();
  return absl::InvalidArgumentError(base::StrCat("--from has a Kubernetes cluster in ", Printable(root),
                                                 ", so ", Printable(key_),
                                                 " may be the wrong one; choose with --etcd-prefix"));
}

absl::Status Selection::Read(ReadRange read, int64_t revision,
                             absl::FunctionRef<void(const Change&)> visit) const {
  if (!is_namespace()) return ReadPages(read, key_, range_end_, revision, visit);
  const auto visit_own = [&](const Change& change) {
    if (Contains(change.key)) visit(change);
  };
  // The first key of each resource tells its name. The keys of other namespaces are not read.
  etcdserverpb::RangeRequest next;
  next.set_key(key_);
  next.set_range_end(range_end_);
  next.set_revision(revision);
  next.set_limit(1);
  next.set_keys_only(true);
  while (true) {
    etcdserverpb::RangeResponse first;
    if (absl::Status got = read(next, &first); !got.ok() || first.kvs().empty()) return got;
    const std::optional<k8s::KeyParts> parts = k8s::SplitKey(key_, first.kvs(0).key());
    if (!parts) {
      next.set_key(first.kvs(0).key() + '\0');
      continue;
    }
    const std::string resource = base::StrCat(key_, parts->resource, "/");
    const std::string own = base::StrCat(resource, namespace_, "/");
    absl::Status got = parts->resource == "namespaces"
                           ? ReadPages(read, namespace_key_, "", revision, visit_own)
                           : ReadPages(read, own, base::PrefixRangeEnd(own), revision, visit_own);
    if (!got.ok()) return got;
    next.set_key(base::PrefixRangeEnd(resource));
  }
}

}  // namespace kvd::ctl::undo
