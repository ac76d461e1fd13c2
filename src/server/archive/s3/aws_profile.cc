#include "server/archive/s3/aws_profile.h"

#include "absl/strings/ascii.h"
#include "absl/strings/str_replace.h"
#include "absl/strings/str_split.h"
#include "absl/strings/strip.h"
#include "base/file_system.h"
#include "base/strings.h"
#include "base/user_text.h"

namespace kvd::server::archive {
namespace {

constexpr const char* kDefaultProfile = "default";

// By name: "NAME" for both [NAME] and [profile NAME], and "services NAME".
using Sections = std::map<std::string, std::map<std::string, std::string>>;

// "#" and ";" begin a comment only at the start or after a space, since a secret may contain them.
absl::string_view WithoutComment(absl::string_view line) {
  for (size_t at = 0; at < line.size(); ++at) {
    const bool marker = line[at] == '#' || line[at] == ';';
    if (marker && (at == 0 || absl::ascii_isspace(static_cast<unsigned char>(line[at - 1]))))
      return line.substr(0, at);
  }
  return line;
}

std::string Unquoted(absl::string_view text) {
  text = absl::StripAsciiWhitespace(text);
  const bool quoted =
      text.size() >= 2 && (text.front() == '"' || text.front() == '\'') && text.back() == text.front();
  return std::string(quoted ? text.substr(1, text.size() - 2) : text);
}

std::string SectionName(absl::string_view header) {
  std::string name(header);
  absl::RemoveExtraAsciiWhitespace(&name);
  return Unquoted(absl::StripPrefix(name, "profile "));
}

// Later settings replace earlier ones, also those of another file.
absl::Status AddSections(const std::string& text, const std::string& path, Sections& sections) {
  std::map<std::string, std::string>* section = nullptr;
  std::string outer;  // a setting without a value, below which others can be nested
  size_t outer_indent = 0;
  int number = 0;
  const std::string lines = absl::StrReplaceAll(text, {{"\r\n", "\n"}, {"\r", "\n"}, {"\xC2\xA0", " "}});
  for (const absl::string_view whole : absl::StrSplit(lines, '\n')) {
    ++number;
    const auto wrong = [&](std::string_view why) {
      return absl::InvalidArgumentError(base::StrCat(path, ", line ", number, ": ", why));
    };
    const absl::string_view line = absl::StripAsciiWhitespace(WithoutComment(whole));
    if (line.empty()) continue;
    if (line.front() == '[') {
      const size_t end = line.find(']');
      if (end == absl::string_view::npos) return wrong("the profile's name lacks its ]");
      section = &sections[SectionName(line.substr(1, end - 1))];
      outer.clear();
      continue;
    }
    const size_t separator = line.find_first_of("=:");
    if (separator == absl::string_view::npos) return wrong("expected NAME = VALUE or [PROFILE]");
    if (section == nullptr) return wrong("a line such as [default] must come before the settings");
    const std::string name = absl::AsciiStrToLower(absl::StripAsciiWhitespace(line.substr(0, separator)));
    const std::string value = Unquoted(line.substr(separator + 1));
    const size_t indent = whole.find_first_not_of(" \t");
    if (!outer.empty() && indent > outer_indent) {
      (*section)[base::StrCat(outer, ".", name)] = value;
      continue;
    }
    (*section)[name] = value;
    outer = value.empty() ? name : "";
    outer_indent = indent;
  }
  return absl::OkStatus();
}

// Empty if there is no home directory to look in.
std::string SharedFilePath(const std::string& named, const std::string& home, std::string_view name) {
  if (named.empty()) return home.empty() ? "" : base::StrCat(home, "/.aws/", name);
  return named.starts_with("~/") && !home.empty() ? home + named.substr(1) : named;
}

}  // namespace

std::string AwsProfile::Get(const std::string& setting) const {
  const auto found = settings.find(setting);
  return found == settings.end() ? "" : found->second;
}

absl::StatusOr<AwsProfile> ReadProfile(base::FileSystem& fs, const S3Access& access) {
  AwsProfile profile;
  profile.name = access.profile.empty() ? kDefaultProfile : access.profile;
  Sections sections;
  for (const std::string& path : {SharedFilePath(access.config_file, access.home, "config"),
                                  SharedFilePath(access.credentials_file, access.home, "credentials")}) {
    if (path.empty()) continue;
    const absl::StatusOr<std::string> text = base::ReadText(fs, path);
    if (absl::IsInvalidArgument(text.status())) return text.status();
    base::StrAppend(&profile.files, profile.files.empty() ? "" : " and ", path);
    if (!text.ok()) {
      base::StrAppend(&profile.files, " (",
                      absl::IsNotFound(text.status()) ? "does not exist" : text.status().message(), ")");
    } else if (absl::Status parsed = AddSections(*text, path, sections); !parsed.ok()) {
      return parsed;
    }
  }
  if (profile.files.empty()) profile.files = "the shared files (HOME is not set)";
  if (!sections.contains(profile.name) && profile.name != kDefaultProfile) {
    return absl::InvalidArgumentError(
        base::StrCat("AWS_PROFILE: there is no profile \"", profile.name, "\" in ", profile.files));
  }
  profile.settings = sections[profile.name];
  profile.settings.merge(sections["services " + profile.Get("services")]);
  return profile;
}

}  // namespace kvd::server::archive
