#include "migrate/migrate_v2.h"

#include <set>
#include <string_view>

#include "base/json.h"
#include "base/strings.h"
#include "server/membership/v2_store.h"
#include "status/member_page.h"

namespace kvd::ctl {
namespace {

// Asks one member.
class V2Reader {
 public:
  V2Reader(const GlobalOptions& options, const std::string& endpoint, std::set<std::string>* paths)
      : options_(options), endpoint_(endpoint), paths_(paths) {}

  // False if the member does not serve the v2 API.
  bool ReadAll() {
    absl::StatusOr<base::Json> keys = Get("/v2/keys/?recursive=true");
    if (absl::IsResourceExhausted(keys.status())) keys = Get("/v2/keys/");
    if (keys.ok() && keys->contains("node")) {
      AddKeys((*keys)["node"]);
    } else if (absl::IsResourceExhausted(keys.status())) {
      paths_->insert("/1/ (too many keys to list)");
    } else if (!absl::IsUnauthenticated(keys.status())) {
      return false;
    }
    AddNames("users", "user");
    AddNames("roles", "role");
    return true;
  }

 private:
  absl::StatusOr<base::Json> Get(std::string_view path) const {
    const absl::StatusOr<std::string> page = ReadPage(options_, endpoint_, path);
    if (!page.ok()) return page.status();
    return base::ParseJson(*page);
  }

  void AddKeys(const base::Json& root) {
    std::vector<const base::Json*> open = {&root};
    while (!open.empty()) {
      const base::Json& node = *open.back();
      open.pop_back();
      if (const auto nodes = node.find("nodes"); nodes != node.end() && !nodes->empty()) {
        for (const base::Json& child : *nodes) open.push_back(&child);
      } else if (const auto key = node.find("key"); &node != &root && key != node.end() && key->is_string()) {
        paths_->insert(base::StrCat("/1", key->get<std::string>(), node.contains("dir") ? "/" : ""));
      }
    }
  }

  void AddNames(const std::string& list, const std::string& field) {
    const absl::StatusOr<base::Json> page = Get("/v2/auth/" + list);
    // Authentication can be enabled only if this user exists.
    if (absl::IsUnauthenticated(page.status())) paths_->insert("/2/users/root");
    if (!page.ok() || !page->contains(list)) return;
    for (const base::Json& item : (*page)[list]) {
      const auto name = item.find(field);
      // The role "root" is built in.
      if (name == item.end() || !name->is_string() || (field == "role" && *name == "root")) continue;
      paths_->insert(base::StrCat("/2/", list, "/", name->get<std::string>()));
    }
  }

  const GlobalOptions& options_;
  const std::string& endpoint_;
  std::set<std::string>* const paths_;
};

}  // namespace

V2Findings FindV2Data(const GlobalOptions& options, const MigrateState& state) {
  std::set<std::string> paths;
  bool asked = false;
  bool served = false;
  for (const MigrateMember& member : state.members) {
    const absl::StatusOr<server::Version> version = server::ParseVersion(member.version);
    if (member.program != ServerProgram::kEtcd || !version.ok() ||
        *version >= server::kFirstVersionWithoutV2) {
      continue;
    }
    asked = true;
    if (V2Reader(options, member.endpoint, &paths).ReadAll()) served = true;
  }
  return {{paths.begin(), paths.end()}, asked && !served};
}

}  // namespace kvd::ctl
