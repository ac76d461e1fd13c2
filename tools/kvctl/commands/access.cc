#include "commands/access.h"

#include "base/key_interval.h"

namespace kvd::ctl {
namespace {

constexpr std::string_view kFirstKey("\0", 1);  // a key is not empty

// An interval of keys as [start, end); without an end it is open.
struct Extent {
  std::string start;
  std::optional<std::string> end;
};

Extent ExtentOf(const std::string& key, const std::string& range_end) {
  const auto interval = base::KeyInterval::FromRequest(key, range_end);
  const std::string start(interval.start().empty() ? kFirstKey : interval.start());
  if (interval.is_open()) return {start, std::nullopt};
  // The next key after a single one has a byte 0 more.
  return {start, interval.is_single() ? start + '\0' : std::string(interval.end())};
}

bool EndsAfter(const Extent& extent, const Extent& other) {
  return other.end.has_value() && (!extent.end.has_value() || *extent.end > *other.end);
}

}  // namespace

void FindGrants(const std::vector<AccessAnswer::Grant>& all, const std::string& key,
                const std::string& range_end, AccessAnswer* answer) {
  const Extent wanted = ExtentOf(key, range_end);
  Extent covered{wanted.start, wanted.start};  // nothing yet
  do {
    const AccessAnswer::Grant* best = nullptr;
    Extent furthest = covered;
    for (const AccessAnswer::Grant& grant : all) {
      const authpb::Permission& permission = grant.permission;
      if (permission.permtype() != authpb::Permission::READWRITE && permission.permtype() != answer->needed)
        continue;
      const Extent extent = ExtentOf(permission.key(), permission.range_end());
      if (extent.start > *covered.end || !EndsAfter(extent, furthest)) continue;
      best = &grant;
      furthest = extent;
    }
    if (best == nullptr) {
      answer->grants.clear();
      answer->refused_key = covered.end;
      return;
    }
    answer->grants.push_back(*best);
    covered.end = furthest.end;
  } while (EndsAfter(wanted, covered));
}

}  // namespace kvd::ctl
