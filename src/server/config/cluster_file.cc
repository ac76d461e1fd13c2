#include "server/config/cluster_file.h"

#include <sys/stat.h>

#include <algorithm>

#include "absl/strings/ascii.h"
#include "absl/strings/str_replace.h"
#include "absl/time/time.h"
#include "base/crc32c.h"
#include "base/json_text.h"
#include "base/log.h"
#include "base/shell_word.h"
#include "base/strings.h"
#include "base/url_parts.h"
#include "server/config/config.h"
#include "server/config/input_text.h"
#include "server/config/yaml_tree.h"

namespace kvd::server {
namespace {

absl::Status WrongFile(const auto&... parts) {
  return absl::InvalidArgumentError(base::StrCat(parts...));
}

bool IsWord(std::string_view text, std::string_view signs) {
  return !text.empty() && std::ranges::all_of(text, [signs](char c) {
    return absl::ascii_isalnum(c) || signs.find(c) != std::string_view::npos;
  });
}

absl::Status TakeEntry(const std::string& key, const YamlNode& value, ClusterFile& file) {
  if (key == "token") {
    file.token = value.text;
  } else if (key == "peer-ca" || key == "client-ca") {
    (key == "peer-ca" ? file.peer_ca : file.client_ca).pem = value.text;
  } else if (key == "certificate-lifetime") {
    absl::Duration lifetime;
    if (!absl::ParseDuration(value.text, &lifetime) || lifetime < absl::Seconds(10) ||
        lifetime > absl::Hours(876'000))
      return WrongFile("certificate-lifetime must be a duration from 10s to 876000h");
    file.peer_ca.lifetime = file.client_ca.lifetime = absl::ToChronoSeconds(lifetime);
  } else if (key == "members" || key == "settings") {
    if (value.kind != YamlNode::Kind::kMap && value.kind != YamlNode::Kind::kNull)
      return WrongFile(key, " needs indented lines of NAME: VALUE");
    for (const auto& [name, entry] : value.entries) {
      if (entry.value->kind != YamlNode::Kind::kScalar) return WrongFile(Quoted(name), " needs one value");
      if (key == "settings") {
        file.settings[name] = entry.value->text;
      } else if (absl::Status added = file.AddMember(name, entry.value->text); !added.ok()) {
        return added;
      }
    }
  } else if (key != "format") {
    return WrongFile("unknown key; flags of kvd belong below settings");
  }
  return absl::OkStatus();
}

absl::Status ParseClusterFile(const std::string& text, ClusterFile& file) {
  const absl::StatusOr<YamlFile> yaml = ParseYaml(text);
  if (!yaml.ok()) return yaml.status();
  if (yaml->documents.empty() || !yaml->documents[0]->entries.contains("format"))
    return WrongFile("it is empty, or not from `kvutl init`");
  if (!yaml->remarks.empty()) return WrongFile(yaml->remarks[0]);
  if (yaml->rest_line != 0) return WrongFile("a second document begins at line ", yaml->rest_line);
  const auto& entries = yaml->documents[0]->entries;
  if (entries.at("format").value->text != "1") return WrongFile("this version reads only format 1");
  for (const auto& [key, entry] : entries) {
    if (const absl::Status taken = TakeEntry(key, *entry.value, file); !taken.ok())
      return WrongFile("line ", entry.line, ": ", taken.message());
  }
  for (const auto& [key, is_missing] :
       {std::pair("token", file.token.empty()), std::pair("members", file.members.empty()),
        std::pair("peer-ca", file.peer_ca.pem.empty()), std::pair("client-ca", file.client_ca.pem.empty())}) {
    if (is_missing) return WrongFile("it has no ", key, ", and may be cut off");
  }
  for (const net::Issuer* ca : {&file.peer_ca, &file.client_ca}) {
    if (const absl::Status usable = ca->Issue().status(); !usable.ok())
      return WrongFile("it is damaged or cut off: ", usable.message());
  }
  return file.peer_ca.Cas() == file.client_ca.Cas() ? WrongFile("peer-ca and client-ca must differ")
                                                    : absl::OkStatus();
}

}  // namespace

std::string ClusterFile::Address::ClientUrl() const {
  return base::StrCat("https://", host.find(':') == std::string::npos ? host : "[" + host + "]", ":", port);
}

absl::Status ClusterFile::AddMember(const std::string& name, const std::string& address) {
  if (!IsWord(name, "-_."))
    return WrongFile("the name ", Quoted(name), " may have only letters, digits, -, _ and .");
  const std::string bracketed =
      base::UrlParts(address).flaw == base::UrlParts::Flaw::kColons ? "[" + address + "]" : address;
  const base::UrlParts parts(bracketed);
  const Address found{std::string(parts.host), parts.port.value_or(Address().port)};
  if (parts.authority != bracketed || parts.user || parts.flaw != base::UrlParts::Flaw::kNone ||
      !IsWord(parts.host, "-.:") || parts.host.find_first_not_of("0.:") == std::string_view::npos ||
      found.port == 0 || found.port == UINT16_MAX)
    return WrongFile("the address of ", name, " must be HOST or HOST:PORT, not ", Quoted(address));
  for (const auto& [other, at] : members) {
    if (other == name) return WrongFile("two members have the name ", name);
    if (at.host == found.host && std::abs(at.port - found.port) < 2)
      return WrongFile(other, " and ", name, " have the same address");
  }
  members[name] = found;
  return absl::OkStatus();
}

absl::StatusOr<ClusterFile> ClusterFile::Read(const std::string& path) {
  struct stat facts {};
  if (stat(path.c_str(), &facts) != 0) return absl::ErrnoToStatus(errno, "the cluster file " + path);
  ClusterFile file;
  file.peer_ca = {"peer-ca", "", "kvd member"};
  file.client_ca = {"client-ca", "", "kvd member"};
  const absl::StatusOr<std::string> text = SystemHostAccess().read_file(path);
  absl::Status read = text.ok() ? ParseClusterFile(*text, file) : text.status();
  if (read.ok() && (facts.st_mode & (S_IROTH | S_IWOTH)) != 0)
    read = WrongFile("it has the keys of the CAs, and all users can read or write it; run `chmod 600 ",
                     base::ShellWord(path), "`");
  if (!read.ok()) return WrongFile("the cluster file ", path, ": ", read.message());
  return file;
}

std::string ClusterFile::NameOfCas() const {
  return "CAs " + base::HexId(base::Crc32c(0, peer_ca.Cas().value_or("") + client_ca.Cas().value_or("")));
}

std::string ClusterFile::Text() const {
  std::string text = "# A cluster of kvd. Whoever has this file has full access to it.\nformat: 1\n";
  const auto add = [&text](const std::string& key, std::string_view value) {
    base::AppendJsonString(text.append(key).append(": "), value);
    text += '\n';
  };
  add("token", token);
  text += "members:\n";
  for (const auto& [name, address] : members) add("  " + name, base::UrlParts(address.ClientUrl()).authority);
  text += "settings:\n";
  for (const auto& [name, value] : settings) add("  " + name, value);
  add("certificate-lifetime", absl::FormatDuration(absl::FromChrono(peer_ca.lifetime)));
  // Last, so that a file that is cut off has no usable key.
  for (const net::Issuer* ca : {&peer_ca, &client_ca})
    base::StrAppend(&text, ca->label, ": |\n  ",
                    absl::StrReplaceAll(absl::StripAsciiWhitespace(ca->pem), {{"\n", "\n  "}}), "\n");
  return text;
}

std::string ClusterFile::InitialCluster(const Members& members) {
  std::string text;
  for (const auto& [name, at] : members)
    base::StrAppend(&text, text.empty() ? "" : ",", name, "=", at.PeerUrl());
  return text;
}

absl::Status ClusterFile::ListInstead(const Members& today) {
  if (today == members) return absl::OkStatus();
  const absl::StatusOr<UrlsMap> first =
      ParseInitialCluster(settings.try_emplace("initial-cluster", InitialCluster(members)).first->second);
  if (!first.ok()) return first.status();
  // A name is no part of an ID. So a new member may take the name of an initial member that has left.
  UrlsMap initial_members;
  for (const auto& [name, urls] : *first) {
    const bool has_left = !today.contains(name) || today.at(name).PeerUrl() != Join(urls);
    std::string label = has_left && !name.starts_with("former-") ? "former-" + name : name;
    for (size_t i = 0; i <= first->size() && initial_members.contains(label); ++i) label += "-";
    initial_members[label] = urls;
  }
  settings["initial-cluster"] = ToString(initial_members);
  members = today;
  return absl::OkStatus();
}

}  // namespace kvd::server
