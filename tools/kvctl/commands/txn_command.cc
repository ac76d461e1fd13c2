#include <string>

#include "absl/strings/ascii.h"
#include "base/strings.h"
#include "command.h"
#include "commands/kv_requests.h"
#include "commands/line_parser.h"
#include "etcdserverpb/rpc.pb.h"
#include "hints.h"

namespace kvd::ctl {
namespace {

using etcdserverpb::RequestOp;
using etcdserverpb::TxnRequest;

// One line of a branch: put, get or del with their flags.
Exit ParseOperation(Session& session, const std::string& line, RequestOp* op) {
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
  WarnOfSurplusArguments(name, name == "put" ? "KEY VALUE" : "KEY [RANGE_END]", args->size(), session.err());
  if (name == "put") return put.Build(*args, session.in(), op->mutable_request_put());
  if (name == "get") return get.Build(*args, op->mutable_request_range());
  return del.Build(*args, op->mutable_request_delete_range());
}

Exit AddCompare(Session& session, const std::string& line, TxnRequest* request) {
  std::string_view surplus;
  absl::StatusOr<etcdserverpb::Compare> compare = ParseCompare(line, &surplus);
  if (!compare.ok()) return Fail(kExitInvalidInput, std::string(compare.status().message()));
  *request->add_compare() = *std::move(compare);
  if (!surplus.empty()) {
    session.err() << "Warning: the text after comparison " << request->compare_size()
                  << " is ignored. Give each comparison a line of its own; all of them must hold.\n";
  }
  return Success();
}

// Does not wait for more input: the writer may keep stdin open until it has the result.
void WarnOfUnreadInput(Session& session) {
  if (session.text_in().HasUnreadText()) {
    session.err() << "Warning: the input after the third block is ignored. Each empty line ends a block.\n";
  }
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
    etcdserverpb::TxnResponse response;
    const Status status =
        session.client().Call(request, &response, ReadOnly(request) ? Retry::kRead : Retry::kWrite);
    return status.ok() ? session.printer().Txn(response) : FailedCall(status);
  }

 private:
  // The input has three blocks of lines. An empty line ends each block.
  Exit Read(Session& session, TxnRequest* request) const {
    Exit exit = ReadBlock(session, "compares",
                          [&](const std::string& line) { return AddCompare(session, line, request); });
    if (!exit.ok()) return exit;
    exit = ReadBlock(session, "success requests (get, put, del)", [&](const std::string& line) {
      return ParseOperation(session, line, request->add_success());
    });
    if (!exit.ok()) return exit;
    exit = ReadBlock(session, "failure requests (get, put, del)", [&](const std::string& line) {
      return ParseOperation(session, line, request->add_failure());
    });
    if (exit.ok()) WarnOfUnreadInput(session);
    return exit;
  }

  template <typename F>
  Exit ReadBlock(Session& session, std::string_view name, F on_line) const {
    if (interactive_) session.out() << name << ":\n" << std::flush;
    std::string line;
    while (std::getline(session.in(), line) && !session.in().eof()) {
      const std::string text(absl::StripAsciiWhitespace(line));
      if (text.empty()) return Success();
      if (Exit exit = on_line(text); !exit.ok()) return exit;
    }
    if (line.find('\r') != std::string::npos)
      return Fail(kExitInvalidInput, "EOF: a line ends with CR alone, so nothing was sent; use LF or CRLF");
    return Fail(
        kExitInvalidInput,
        base::StrCat("EOF: the input ends in the ", name,
                     ", so nothing was sent\nAn empty line must end each of the three blocks, also an "
                     "empty one. See `kvctl txn --help`."));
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
};

}  // namespace

std::vector<CommandEntry> TxnCommands() {
  return {
      {"txn", "", "run the transaction that stdin describes", [] { return std::make_unique<TxnCommand>(); }}};
}

}  // namespace kvd::ctl
