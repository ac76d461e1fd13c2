#include "server/bootstrap/own_urls.h"

#include <algorithm>

namespace kvd::server {

bool HasWildcard(const std::vector<std::string>& urls) {
  return std::ranges::any_of(ParseUrls(urls).value_or(Urls()), [](const Url& url) {
    return url.Hostname() == "0.0.0.0" || url.Hostname() == "::";
  });
}

bool RegistersPeerUrls(const Config& config, const std::vector<Member>& members) {
  if (!config.library.is_embedded) return false;
  if (config.library.is_open && members.size() == 1) return true;
  const std::vector<std::string> urls = ToStrings(config.advertise_peer_urls);
  if (HasWildcard(urls) || urls.front().starts_with(kNoUrl)) return false;
  if (config.library.is_open) return true;
  // The URLs may be a default, or the address behind a registered name, unless the list of members has them too.
  const UrlsMap listed = ParseInitialCluster(config.initial_cluster).value_or(UrlsMap());
  const auto own = listed.find(config.name);
  return listed.size() > 1 && own != listed.end() && ToStrings(own->second) == urls;
}

}  // namespace kvd::server
