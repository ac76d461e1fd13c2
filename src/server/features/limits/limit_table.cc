#include "server/features/limits/limit_table.h"

#include <algorithm>
#include <utility>

namespace kvd::server {

LimitTable::LimitTable(std::vector<std::shared_ptr<LimitAccount>> accounts) : accounts_(std::move(accounts)) {
  for (const std::shared_ptr<LimitAccount>& account : accounts_) {
    const WriteLimit& limit = account->limit();
    if (limit.user.empty()) {
      prefixes_.push_back(
          {limit.prefix, account.get(), Longest(static_cast<int>(prefixes_.size()) - 1, limit.prefix)});
    } else {
      by_user_[limit.user] = account.get();
    }
  }
}

int LimitTable::Longest(int place, std::string_view key) const {
  const Prefix* const at = prefixes_.data();
  while (place >= 0 && !key.starts_with(at[place].prefix)) place = at[place].outer;
  return place;
}

void LimitTable::VisitCovering(std::string_view user, std::string_view key,
                               absl::FunctionRef<void(LimitAccount&)> visit) const {
  if (StoresLimit(key)) return;
  // All that lies between a prefix of the key and the key begins with that prefix.
  const auto after = std::ranges::upper_bound(prefixes_, key, {}, &Prefix::prefix);
  const Prefix* const at = prefixes_.data();
  for (int place = Longest(static_cast<int>(after - prefixes_.begin()) - 1, key); place >= 0;
       place = at[place].outer)
    visit(*at[place].account);
  if (!has_users()) return;
  if (const auto own = by_user_.find(user); own != by_user_.end()) visit(*own->second);
}

}  // namespace kvd::server
