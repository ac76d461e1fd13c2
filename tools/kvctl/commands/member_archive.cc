#include "commands/member_archive.h"

#include "kvdpb/care.pb.h"

namespace kvd::ctl {

Exit AskMemberForArchive(Session& session, ArchiveFlags& archive) {
  kvdpb::ProblemsResponse response;
  const Status status = session.client().Call(kvdpb::ProblemsRequest(), &response, Retry::kRead);
  if (!status.ok() && status.code() != Code::kUnimplemented) {
    session.err() << "Without --from, a member must say where the archive is.\n";
    return FailedCall(status);
  }
  if (response.archive().empty()) {
    session.err() << "The member names no archive. It does so only if it has --backup-to, and only to an "
                     "administrator.\n";
    return Success();
  }
  session.err() << "Using the member's archive, " << response.archive() << "\n";
  archive.UseThatOfMember(response.archive(), response.archive_key_file());
  return Success();
}

}  // namespace kvd::ctl
