#include "commands/limit_flags.h"

#include <algorithm>
#include <iterator>

#include "base/binary_size.h"
#include "base/byte_size.h"
#include "base/strings.h"

namespace kvd::ctl {
namespace {

constexpr LimitPart kLimitParts[] = {
    {.value = &WriteLimit::max_bytes,
     .flag = "max-bytes",
     .field = "maxBytes",
     .column = "max bytes",
     .is_size = true,
     .is_for_users = false,
     .tenant_default = int64_t{1} << 30,
     .help = "disk space for the keys and their values, such as 1GiB; their old revisions count too while "
             "space is short"},
    {.value = &WriteLimit::writes_per_second,
     .flag = "writes-per-second",
     .field = "writesPerSecond",
     .column = "max writes/s",
     .is_size = false,
     .is_for_users = true,
     .tenant_default = 1000,
     .help = "changed keys per second, in the whole cluster; further writes wait"},
    {.value = &WriteLimit::bytes_per_second,
     .flag = "bytes-per-second",
     .field = "bytesPerSecond",
     .column = "max bytes/s",
     .is_size = true,
     .is_for_users = true,
     .tenant_default = int64_t{1} << 20,
     .help = "size of the keys and values that are put per second in the whole cluster, such as 1MiB; "
             "further writes wait"},
};

}  // namespace

std::string LimitPart::Shown(const WriteLimit& limit) const {
  if (limit.*value == 0) return "-";
  return is_size ? base::ExactBinarySize(limit.*value) : std::to_string(limit.*value);
}

absl::Span<const LimitPart> LimitParts() {
  return kLimitParts;
}

Node LimitSubject(const WriteLimit& limit) {
  return limit.user.empty() ? Node::Text("prefix", limit.prefix) : Node::Text("user", limit.user);
}

std::vector<Node> LimitFields(const WriteLimit& limit) {
  std::vector<Node> fields = {LimitSubject(limit)};
  for (const LimitPart& part : kLimitParts) fields.push_back(Node::Number(part.field, limit.*part.value));
  return fields;
}

void LimitFlags::Define(FlagSet& flags) {
  flags_ = &flags;
  sizes_.resize(std::size(kLimitParts));
  for (size_t i = 0; i < sizes_.size(); ++i) {
    const LimitPart& part = kLimitParts[i];
    if (part.is_size) {
      flags.String(part.flag, &sizes_[i], part.help);
    } else {
      flags.Int64(part.flag, &(given_.*part.value), part.help);
    }
  }
}

Exit LimitFlags::Read(bool for_user) {
  for_user_ = for_user;
  for (size_t i = 0; i < sizes_.size(); ++i) {
    const LimitPart& part = kLimitParts[i];
    int64_t& value = given_.*part.value;
    if (part.is_size && flags_->Changed(part.flag)) {
      const absl::StatusOr<uint64_t> bytes = base::ParseByteSize(sizes_[i]);
      if (!bytes.ok())
        return Fail(kExitBadArgs, base::StrCat("invalid --", part.flag, ": ", bytes.status().message()));
      value = static_cast<int64_t>(std::min<uint64_t>(*bytes, INT64_MAX));
    }
    if (value < 0) return Fail(kExitBadArgs, base::StrCat("--", part.flag, " must not be negative"));
    if (value > 0 && !Applies(part)) {
      return Fail(kExitBadArgs,
                  base::StrCat("--", part.flag, " is for keys with a prefix: keys do not belong to a user"));
    }
  }
  return Success();
}

bool LimitFlags::has_any() const {
  return std::ranges::any_of(kLimitParts,
                             [this](const LimitPart& part) { return flags_->Changed(part.flag); });
}

bool LimitFlags::has_all() const {
  return std::ranges::all_of(
      kLimitParts, [this](const LimitPart& part) { return !Applies(part) || flags_->Changed(part.flag); });
}

bool LimitFlags::may_replace() const {
  return flags_->Changed("writes-per-second") && (for_user_ || flags_->Changed("max-bytes"));
}

std::string LimitFlags::Names() const {
  std::string names;
  for (const LimitPart& part : kLimitParts) {
    if (Applies(part)) base::StrAppend(&names, names.empty() ? "--" : ", --", part.flag);
  }
  return names;
}

void LimitFlags::ApplyTo(WriteLimit& limit) const {
  for (const LimitPart& part : kLimitParts) {
    if (flags_->Changed(part.flag)) limit.*part.value = given_.*part.value;
  }
}

}  // namespace kvd::ctl
