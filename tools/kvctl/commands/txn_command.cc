#include <sys/stat.h>
#include <unistd.h>

#include <sstream>
#include <string>

#include "absl/strings/ascii.h"
#include "base/strings.h"
#include "command.h"
#include "commands/kv_requests.h"
#include "commands/line_parser.h"
#include "commands/unread_input.h"
#include "etcdserverpb/rpc.pb.h"

namespace kvd::ctl {
namespace {

using etcdserverpb::RequestOp;
using etcdserverpb::TxnRequest;

// One line of a branch: put, get or del with their flags.
Exit ParseOperation(const std::string& line, int number, RequestOp* op) {
  const std::vector<std::string> words = SplitWords(line);
  if (words.size() < 2) return Fail(kExitInvalidInput, base::StrCat("invalid txn compare request: ", line));
  const std::string& name = words[0];
  PutWords put;
  GetWords get;
  DelWords del;
  FlagSet flags;
  if (name == "put") put.DefineFlags(flags);
  if (name == "get") get.DefineFlags(flags);
  if (name == "del") del.DefineFlags(flags);
  const auto args = flags.Parse(absl::MakeConstSpan(words).subspan(1));
  if (flags.Names().empty() || !args.ok()) {
    return Fail(kExitInvalidInput, base::StrCat("invalid txn request: ", line));
  }
  Exit surplus = RefuseSurplusArguments(name, name == "put" ? "KEY VALUE" : "KEY [RANGE_END]", args->size());
  if (!surplus.ok()) return Fail(surplus.code, base::StrCat("line ", number, ": ", surplus.message));
  std::istringstream no_value;  // the rest of stdin belongs to the transaction
  if (name == "put") return put.Build(*args, no_value, op->mutable_request_put());
  if (name == "get") return get.Build(*args, op->mutable_request_range());
  return del.Build(*args, op->mutable_request_delete_range());
}

Exit AddCompare(const std::string& line, TxnRequest* request) {
  absl::StatusOr<etcdserverpb::Compare> compare = ParseCompare(line);
  if (!compare.ok()) return Fail(kExitInvalidInput, std::string(compare.status().message()));
  *request->add_compare() = *std::move(compare);
  return Success();
}

// Editors save a file without its last line end. In a pipe, that is the sign of a writer that has died.
bool StdinIsFile() {
  struct stat facts {};
  return fstat(STDIN_FILENO, &facts) == 0 && S_ISREG(facts.st_mode);
}

class TxnCommand final : public Command {
 public:
  void DefineFlags(FlagSet& flags) override {
    flags.Bool("interactive", &interactive_, "prompt for the comparisons and the requests", 'i');
  }

  Exit Run(Session& session, const std::vector<std::string>& args) override {
    if (!args.empty()) return Fail(kExitBadArgs, "txn command does not accept argument");
    TxnRequest request;
    if (Exit exit = Read(session, &request); !exit.ok()) return exit;
    if (request.compare().empty() && !request.failure().empty()) {
      return Fail(kExitInvalidInput,
                  "the requests of the third block can never run without a comparison, so nothing was sent\n"
                  "Each empty line ends a block: put only one before the requests. See `kvctl txn --help`.");
    }
    etcdserverpb::TxnResponse response;
    const Status status =
        session.client().Call(request, &response, ReadOnly(request) ? Retry::kRead : Retry::kWrite);
    return status.ok() ? session.printer().Txn(response) : FailedCall(status);
  }

 private:
  // The input has three blocks of lines. An empty line ends each block.
  Exit Read(Session& session, TxnRequest* request) {
    Exit exit = ReadBlock(session, "compares", /*may_end_input=*/false,
                          [&](const std::string& line) { return AddCompare(line, request); });
    if (!exit.ok()) return exit;
    exit = ReadBlock(
        session, "success requests (get, put, del)", /*may_end_input=*/false,
        [&](const std::string& line) { return ParseOperation(line, lines_, request->add_success()); });
    if (!exit.ok()) return exit;
    // Ctrl-D at a prompt cancels.
    const bool is_asked = interactive_ && isatty(STDIN_FILENO) == 1;
    exit = ReadBlock(
        session, "failure requests (get, put, del)", /*may_end_input=*/!is_asked,
        [&](const std::string& line) { return ParseOperation(line, lines_, request->add_failure()); });
    // Does not wait for more input: the writer may keep stdin open until it has the result.
    if (!exit.ok() || !HasUnreadText(session.in())) return exit;
    return Fail(kExitInvalidInput,
                "there is input after the third block, so nothing was sent\nEach empty line ends a block: "
                "remove the surplus lines. See `kvctl txn --help`.");
  }

  template <typename F>
  Exit ReadBlock(Session& session, std::string_view name, bool may_end_input, F on_line) {
    if (interactive_) session.out() << name << ":\n" << std::flush;
    std::string line;
    for (++lines_; base::ReadLine(session.in(), line) && !session.in().eof(); ++lines_) {
      const std::string text(absl::StripAsciiWhitespace(line));
      if (text.empty()) return Success();
      if (Exit exit = on_line(text); !exit.ok()) return exit;
      line.clear();
    }
    const bool is_intact = !session.in().bad();
    const std::string last(absl::StripAsciiWhitespace(line));
    if (may_end_input && is_intact) {
      if (last.empty()) return Success();
      if (StdinIsFile() && last.find('\r') == std::string::npos) return on_line(last);
    }
    if (line.find('\r') != std::string::npos)
      return Fail(kExitInvalidInput, "EOF: a line ends with CR alone, so nothing was sent; use LF or CRLF");
    return Fail(kExitInvalidInput,
                base::StrCat("EOF: the input ends in the ", name, ", so nothing was sent\n",
                             may_end_input ? "The last request may be cut off: end it with a line end."
                                           : "An empty line must end this block, even if it is empty.",
                             " See `kvctl txn --help`."));
  }

  static bool ReadOnly(const TxnRequest& request) {
    for (const auto* branch : {&request.success(), &request.failure()}) {
      for (const RequestOp& op : *branch) {
        if (!op.has_request_range()) return false;
      }
    }
    return true;
  }

  bool interactive_ = false;
  int lines_ = 0;  // the number of the line that is being read
};

}  // namespace

std::vector<CommandEntry> TxnCommands() {
  return {
      {"txn", "", "run the transaction that stdin describes", [] { return std::make_unique<TxnCommand>(); }}};
}

}  // namespace kvd::ctl
