// support-bundle: one text file with what a bug report needs.
//
// The file has no keys, values, passwords or tokens, because it holds only what members say about themselves.
// A log is the exception: its lines can name keys, so it is added only on demand.
#include <algorithm>
#include <cerrno>
#include <cstdio>
#include <cstring>
#include <fstream>
#include <memory>
#include <sstream>

#include "absl/strings/str_format.h"
#include "absl/time/clock.h"
#include "base/clock.h"
#include "base/strings.h"
#include "base/user_file.h"
#include "command.h"
#include "go_format.h"
#include "google/protobuf/text_format.h"
#include "status/cluster_facts.h"
#include "status/member_page.h"

namespace kvd::ctl {
namespace {

constexpr std::streamoff kMaxLogBytes = std::streamoff{4} << 20;  // the end of a log is enough

class SupportBundleCommand final : public Command {
 public:
  void DefineFlags(FlagSet& flags) override {
    flags.String("output", &output_, "file to write; without it, kvd-support-TIME.txt", 'o');
    flags.String("log", &log_, "add the end of a member's log file. Its lines can name keys");
  }

  Exit Run(Session& session, const std::vector<std::string>& args) override {
    if (!args.empty()) return Fail(kExitBadArgs, "support-bundle takes no arguments");
    const absl::Time now = absl::FromUnixNanos(base::SystemClock().Wall().count());
    if (output_.empty()) {
      output_ =
          base::StrCat("kvd-support-", absl::FormatTime("%Y%m%dT%H%M%SZ", now, absl::UTCTimeZone()), ".txt");
    }
    std::ostringstream text;
    text << "kvctl " << KVD_VERSION << ", " << absl::FormatTime(now, absl::UTCTimeZone()) << "\n";
    DescribeCluster(session, text);
    if (!log_.empty()) {
      if (Exit exit = AddLog(text); !exit.ok()) return exit;
    }
    return Write(session, text.str());
  }

 private:
  static void Title(std::ostream& text, const std::string& title) {
    text << "\n===== " << title << " =====\n";
  }

  static void DescribeCluster(Session& session, std::ostream& text) {
    Title(text, "kvctl status");
    ClusterFacts facts;
    std::vector<std::string> endpoints;
    if (const Exit exit = AskCluster(session, &facts); exit.ok()) {
      Print(facts, Judge(facts), text);
      for (const MemberFacts& member : facts.members) {
        if (!member.endpoint.empty()) endpoints.push_back(member.endpoint);
        if (!member.status) continue;
        Title(text, base::StrCat("status of ", NameOf(member)));
        // The DebugString of newer versions of protobuf begins with a random marker.
        std::string status;
        if (google::protobuf::TextFormat::PrintToString(*member.status, &status)) text << status;
      }
    } else {
      text << exit.message << "\n";
      session.err() << "Warning: the file lacks the status of the cluster: " << exit.message << "\n";
      endpoints = session.client().endpoints();
    }
    for (const std::string& endpoint : endpoints) {
      for (const char* path : {"/version", "/health", "/readyz?verbose", "/metrics"}) {
        Title(text, base::StrCat(endpoint, path));
        const absl::StatusOr<std::string> page = ReadPage(session.options(), endpoint, path);
        text << (page.ok() ? *page : std::string(page.status().message())) << "\n";
      }
    }
  }

  Exit AddLog(std::ostream& text) const {
    if (base::IsStream(log_)) return AddStreamedLog(text);
    std::ifstream file(log_, std::ios::binary | std::ios::ate);
    const std::streamoff size = file ? static_cast<std::streamoff>(file.tellg()) : -1;
    if (size < 0) return Fail(kExitIo, base::StrCat("cannot read ", log_));
    Title(text, base::StrCat("the end of ", log_));
    file.seekg(std::max<std::streamoff>(0, size - kMaxLogBytes));
    text << file.rdbuf();
    return Success();
  }

  Exit AddStreamedLog(std::ostream& text) const {
    constexpr size_t kMaxStreamBytes = size_t{256} << 20;
    const absl::StatusOr<std::string> log = base::ReadUserFile(log_, kMaxStreamBytes);
    if (!log.ok()) return Fail(kExitIo, std::string(log.status().message()));
    Title(text, base::StrCat("the end of ", log_));
    text << std::string_view(*log).substr(log->size() - std::min<size_t>(log->size(), kMaxLogBytes));
    return Success();
  }

  Exit Write(Session& session, const std::string& text) const {
    // An existing file is not replaced.
    std::FILE* file = std::fopen(output_.c_str(), "wx");
    if (file == nullptr)
      return Fail(kExitIo, base::StrCat("cannot write ", output_, ": ", std::strerror(errno)));
    const bool written = std::fwrite(text.data(), 1, text.size(), file) == text.size();
    if (std::fclose(file) != 0 || !written) return Fail(kExitIo, base::StrCat("cannot write ", output_));
    session.output().Set({Node::Text("file", output_), CountNode("bytes", text.size())});
    session.out() << "Wrote " << output_ << " (" << HumanBytes(text.size())
                  << "). It names members and their addresses, but no keys, values or passwords"
                  << (log_.empty() ? "" : "; its log can name keys") << ".\n";
    return Success();
  }

  std::string output_;
  std::string log_;
};

}  // namespace

std::vector<CommandEntry> SupportCommands() {
  return {{"support-bundle", "", "write a file with what a bug report needs, without keys and values",
           [] { return std::make_unique<SupportBundleCommand>(); }}};
}

}  // namespace kvd::ctl
