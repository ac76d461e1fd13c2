// member leave.
#include "base/log.h"
#include "base/strings.h"
#include "command.h"
#include "etcdserverpb/rpc.grpc.pb.h"
#include "member_changes.h"
#include "stateful_set.h"

namespace kvd::ctl {
namespace {

class LeaveCommand final : public Command {
 public:
  void DefineFlags(FlagSet& flags) override {
    flags.Bool("if-scaled-down", &if_scaled_down_,
               "in a pod of a StatefulSet: only if the set is to have fewer pods than this one's number");
  }

  Exit Run(Session& session, const std::vector<std::string>&) override {
    if (if_scaled_down_) {
      const absl::StatusOr<StatefulSetPod> pod = ReadStatefulSetPod(session.options(), session.env());
      if (!pod.ok()) return Fail(kExitError, std::string(pod.status().message()));
      if (!pod->IsSurplus()) {
        session.out() << "the member stays: the StatefulSet " << pod->set << " has " << pod->replicas
                      << " replicas, and this is pod " << pod->number << "\n";
        return Success();
      }
    }
    // The member that answers is the one that leaves.
    etcdserverpb::StatusResponse member;
    grpc::Status status = session.client().Call(&etcdserverpb::Maintenance::Stub::Status,
                                                etcdserverpb::StatusRequest(), &member, Retry::kRead);
    if (!status.ok()) return FailedCall(status);
    const uint64_t id = member.header().member_id();
    MemberChanges changes(session.client());
    if (status = changes.Remove(id); !status.ok()) return FailedCall(status);
    session.out() << "Member " << base::HexId(id) << " has left the cluster "
                  << base::HexId(member.header().cluster_id()) << "\n";
    return Success();
  }

 private:
  bool if_scaled_down_ = false;
};

}  // namespace

std::vector<CommandEntry> LeaveCommands() {
  return {{"member leave", "", "remove the member that answers",
           [] { return std::make_unique<LeaveCommand>(); }}};
}

}  // namespace kvd::ctl
