// What the objects in the running cluster say about one that is to come back.
//
// Thread-compatible. Ownership: borrows the cluster. Errors: after a failed read the results mean nothing; check status() at
// the end.
#pragma once

#include <map>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "kubernetes/roots.h"
#include "output/tree.h"
#include "undo/live_cluster.h"

namespace kvd::ctl::undo {

// kUnavailable if an error has ended the search.
absl::Status StatusOfSearch(const k8s::Roots& roots);

// The parts of a key, as in kubernetes/keys.h. `resource` is empty for a key of another form.
struct Place {
  std::string root, resource, name_space, name;

  bool is_custom() const {
    return resource.find('.') != std::string::npos && !resource.starts_with("apiextensions.k8s.io/") &&
           !resource.starts_with("apiregistration.k8s.io/");
  }
  std::string RootAndResource() const { return root + resource; }
  // The key of the CustomResourceDefinition. REQUIRES: is_custom()
  std::string Definition() const;
};

class LiveObjects {
 public:
  // `etcd_prefix`: empty if the roots of the chosen keys are to be found.
  LiveObjects(const LiveCluster& cluster, const Selection& selection, const std::string& etcd_prefix);

  const absl::Status& status() const { return status_; }
  // Keys that the user may not read count as missing.
  bool was_denied() const { return was_denied_; }

  // For each key that is brought back.
  void NoteRoot(std::string_view key) { roots_.Note(key); }
  // Whether an API server has written the value. Below its root, that holds for any value.
  bool IsObject(std::string_view key, std::string_view value) const;
  Place PlaceOf(std::string_view key) const;
  std::optional<mvccpb::KeyValue> Get(const std::string& key);
  // Whether an API server has ever run on these keys.
  bool HasApiServer(const Place& place) {
    return Get(place.root + "ranges/servicenodeports").has_value() || was_denied_;
  }
  // The keys that the owner in an ownerReference may have.
  std::vector<std::string> OwnerKeys(const Place& dependent, const Node& reference);
  // Why the API server may be unable to decode the value; empty if there is no such sign.
  std::string WhyUndecodable(const Place& place, std::string_view value);
  // Which other Service has or may have an address of this one, as it was at `revision`; empty if none.
  std::string WhyAddressTaken(const std::string& key, std::string_view value, int64_t revision);

 private:
  // Until `visit` returns false.
  void Scan(const std::string& key, const std::string& end, bool keys_only,
            absl::FunctionRef<bool(const mvccpb::KeyValue&)> visit);
  // Whether a value below the prefix has this form. Nothing if no value there tells.
  std::optional<bool> Uses(const std::string& prefix, const std::string& form, bool only_unreadable);

  struct Service {
    std::string key;
    int64_t revision;
    std::optional<std::set<std::string>> addresses;  // nothing: unreadable
  };

  const LiveCluster& cluster_;
  absl::Status status_;
  bool was_denied_ = false;
  k8s::Roots roots_;
  std::map<std::string, std::optional<mvccpb::KeyValue>> records_;
  std::map<std::pair<std::string, std::string>, std::optional<bool>> uses_;
  // By their root.
  std::map<std::string, std::set<std::string>> definitions_;
  std::map<std::string, std::vector<Service>> services_;
};

}  // namespace kvd::ctl::undo
