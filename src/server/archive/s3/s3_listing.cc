#include "server/archive/s3/s3_listing.h"

#include <algorithm>
#include <set>
#include <utility>

#include "absl/strings/ascii.h"
#include "base/strings.h"
#include "server/archive/s3/xml.h"

namespace kvd::server::archive {
namespace {

using QueryParameters = std::vector<std::pair<std::string, std::string>>;

constexpr unsigned kUsualPageSize = 1000;
// A versioned bucket with many deleted files can have pages without names.
constexpr int kMaxEmptyPages = 10'000;

// "true", "false", or something else if the page does not say.
std::string TruncatedFlag(const pugi::xml_node& list) {
  return absl::AsciiStrToLower(absl::StripAsciiWhitespace(list.child_value("IsTruncated")));
}

struct ListPage {
  std::vector<std::string> keys;
  std::vector<std::string> folders;  // common prefixes
  bool truncated = false;
  bool may_be_last = false;  // says that it is the last one, and is not full
  bool version2 = false;     // the store knows ListObjectsV2
  std::string token;
};

absl::Status ParsePage(const net::PeerResponse& response, ListPage& page) {
  pugi::xml_document document;
  if (absl::Status parsed = ParseXml(response.body, "ListBucketResult", document); !parsed.ok())
    return parsed;
  const pugi::xml_node list = document.document_element();
  page = ListPage();
  for (const pugi::xml_node& item : list.children("Contents"))
    page.keys.emplace_back(item.child_value("Key"));
  for (const pugi::xml_node& item : list.children("CommonPrefixes")) {
    for (const pugi::xml_node& prefix : item.children("Prefix"))
      page.folders.emplace_back(prefix.child_value());
  }
  const size_t names = page.keys.size() + page.folders.size();
  // Some stores leave the common prefixes out of KeyCount, so a lower count is no error.
  if (const size_t count = list.child("KeyCount").text().as_ullong(); count > names) {
    return absl::UnavailableError(base::StrCat("a page announces ", count, " names and has ", names));
  }
  const std::string flag = TruncatedFlag(list);
  const unsigned page_size = list.child("MaxKeys").text().as_uint();
  page.truncated = flag == "true";
  page.may_be_last = flag == "false" && names < (page_size > 0 ? page_size : kUsualPageSize);
  page.token = list.child_value("NextContinuationToken");
  page.version2 = !list.child("KeyCount").empty() || !page.token.empty();
  return absl::OkStatus();
}

// The keys and common prefixes that begin with one prefix, from all pages.
class Listing {
 public:
  // `start_after` is a key, or empty.
  Listing(S3Client& client, std::string prefix, std::string start_after, bool with_folders)
      : client_(client),
        prefix_(std::move(prefix)),
        with_folders_(with_folders),
        last_(std::move(start_after)) {}

  absl::Status Read() {
    QueryParameters position = AfterLast(/*version2=*/true);
    std::set<std::string> tokens;
    for (int empty_pages = 0; empty_pages < kMaxEmptyPages;) {
      ListPage page;
      if (absl::Status read = ReadPage(position, page); !read.ok()) return read;
      const size_t size_before = names_.size();
      if (absl::Status added = Add(page); !added.ok()) return added;
      const bool has_news = names_.size() > size_before;
      empty_pages = has_news ? 0 : empty_pages + 1;
      if (!page.token.empty() && (page.truncated || !page.may_be_last)) {
        if (!tokens.insert(page.token).second) return Broken("goes in circles");
        position = {{"list-type", "2"}, {"continuation-token", page.token}};
        continue;
      }
      if (page.may_be_last || (!page.truncated && !has_news)) return absl::OkStatus();
      // The page has no token, but is cut, is full, or does not say. Only a further page can tell the rest.
      const bool in_order = std::is_sorted(page.keys.begin(), page.keys.end()) &&
                            std::is_sorted(page.folders.begin(), page.folders.end());
      if (page.truncated && !(has_news && in_order))
        return Broken("is cut off, and the store gives no way to go on");
      position = AfterLast(page.version2);
    }
    return Broken("does not end");
  }

  // Sorted, and with the prefix. A store without ListObjectsV2 also gives keys before `start_after`.
  const std::set<std::string>& names() const { return names_; }

 private:
  QueryParameters AfterLast(bool version2) const {
    QueryParameters position;
    if (version2) position.emplace_back("list-type", "2");
    if (!last_.empty()) position.emplace_back(version2 ? "start-after" : "marker", last_);
    return position;
  }

  absl::Status ReadPage(const QueryParameters& position, ListPage& page) {
    S3Request request("GET", "");
    request.parameters = position;
    request.parameters.emplace_back("prefix", prefix_);
    if (with_folders_) request.parameters.emplace_back("delimiter", "/");
    request.check = [&page](const net::PeerResponse& response) { return ParsePage(response, page); };
    return client_.Send(std::move(request)).status();
  }

  absl::Status Add(ListPage& page) {
    // A page that begins after a folder may name it again, because the keys in it come after its name.
    if (names_.contains(last_)) std::erase(page.folders, last_);
    for (const std::vector<std::string>* names : {&page.keys, &page.folders}) {
      for (const std::string& name : *names) {
        if (name.empty() || !name.starts_with(prefix_))
          return Broken(base::StrCat("has the foreign name \"", OneLine(name), "\""));
        if (!names_.insert(name).second) return Broken(base::StrCat("repeats ", OneLine(name)));
        last_ = std::max(last_, name);
      }
    }
    return absl::OkStatus();
  }

  absl::Status Broken(std::string_view how) const {
    return client_.Error("", base::StrCat("the store's list of \"", prefix_, "\" ", how));
  }

  S3Client& client_;
  const std::string prefix_;
  const bool with_folders_;
  std::string last_;  // the greatest name so far
  std::set<std::string> names_;
};

}  // namespace

absl::StatusOr<std::vector<std::string>> ListDirectories(S3Client& client) {
  const std::string prefix = client.location().prefix;
  Listing listing(client, prefix, "", /*with_folders=*/true);
  if (absl::Status read = listing.Read(); !read.ok()) return read;
  std::set<std::string> directories;
  for (const std::string& name : listing.names()) {
    const size_t slash = name.find('/', prefix.size());
    if (slash != std::string::npos && slash > prefix.size())
      directories.insert(name.substr(prefix.size(), slash - prefix.size()));
  }
  return std::vector<std::string>(directories.begin(), directories.end());
}

absl::StatusOr<std::vector<std::string>> ListFiles(S3Client& client, const std::string& directory,
                                                   const std::string& after) {
  const std::string prefix = base::StrCat(client.location().prefix, directory, "/");
  Listing listing(client, prefix, after.empty() ? "" : prefix + after, /*with_folders=*/false);
  if (absl::Status read = listing.Read(); !read.ok()) return read;
  std::vector<std::string> files;
  for (const std::string& key : listing.names()) {
    std::string name = key.substr(prefix.size());
    if (name > after && name.find('/') == std::string::npos) files.push_back(std::move(name));
  }
  return files;
}

absl::StatusOr<std::vector<UnfinishedUpload>> ListUploads(S3Client& client, const std::string& directory) {
  const size_t root_size = client.location().prefix.size();
  const std::string prefix = base::StrCat(client.location().prefix, directory, "/");
  std::vector<UnfinishedUpload> uploads;
  std::set<QueryParameters> positions;
  QueryParameters position;
  while (positions.insert(position).second && positions.size() <= static_cast<size_t>(kMaxEmptyPages)) {
    pugi::xml_document document;
    S3Request request("GET", "");
    request.parameters = position;
    request.parameters.insert(request.parameters.end(), {{"uploads", ""}, {"prefix", prefix}});
    request.check = [&document](const net::PeerResponse& response) {
      return ParseXml(response.body, "ListMultipartUploadsResult", document);
    };
    if (absl::Status sent = client.Send(std::move(request)).status(); !sent.ok()) return sent;
    const pugi::xml_node list = document.document_element();
    for (const pugi::xml_node& upload : list.children("Upload")) {
      const std::string key = upload.child_value("Key");
      const std::string id = upload.child_value("UploadId");
      // A DELETE without an ID would remove the file itself.
      if (key.starts_with(prefix) && !id.empty()) uploads.push_back({key.substr(root_size), id});
    }
    if (TruncatedFlag(list) != "true") return uploads;
    position = {{"key-marker", list.child_value("NextKeyMarker")},
                {"upload-id-marker", list.child_value("NextUploadIdMarker")}};
  }
  return client.Error(directory, "the store's list of unfinished uploads does not end");
}

}  // namespace kvd::server::archive
