#include "server/features/limits/branch_path.h"

#include <algorithm>

#include "base/protobuf_wire.h"
#include "base/strings.h"
#include "etcdserverpb/rpc.pb.h"

namespace kvd::server {
namespace {

void AddBranchesThatRan(std::string_view response, const BranchPath& outer, size_t place,
                        std::vector<BranchPath>& paths) {
  using etcdserverpb::ResponseOp;
  using etcdserverpb::TxnResponse;
  bool succeeded = false;
  for (base::FieldReader reader(response); reader.Next();) {
    if (reader.field() == TxnResponse::kSucceededFieldNumber) succeeded = reader.varint() != 0;
  }
  const BranchPath own = paths.emplace_back(PathOfBranch(outer, place, succeeded));
  size_t next = 0;
  for (base::FieldReader reader(response); reader.Next();) {
    if (reader.field() != TxnResponse::kResponsesFieldNumber) continue;
    base::FieldReader operation(reader.bytes());
    if (operation.Next() && operation.field() == ResponseOp::kResponseTxnFieldNumber)
      AddBranchesThatRan(operation.bytes(), own, next, paths);
    ++next;
  }
}

}  // namespace

BranchPath PathOfBranch(const BranchPath& outer, size_t place, bool is_success) {
  return base::StrCat(outer, place, is_success ? "s" : "f");
}

std::vector<BranchPath> BranchesThatRan(std::string_view response) {
  std::vector<BranchPath> paths;
  AddBranchesThatRan(response, {}, 0, paths);
  std::ranges::sort(paths);
  return paths;
}

}  // namespace kvd::server
