// The stable name of a kind of problem, for scripts (docs/scripts.md). It is field 3 of a kvdpb::Problem. Members before
// 0.6 set none, and pass on the codes of other members.
//
// Thread-safety: functions of their arguments.
#pragma once

#include <google/protobuf/unknown_field_set.h>

#include <string>

#include "base/protobuf_wire.h"
#include "kvdpb/care.pb.h"

namespace kvd::server {

inline constexpr int kProblemCodeField = 3;

inline void SetProblemCode(kvdpb::Problem& problem, const std::string& code) {
  kvdpb::Problem::GetReflection()->MutableUnknownFields(&problem)->AddLengthDelimited(kProblemCodeField,
                                                                                      code);
}

// Empty if it has none.
inline std::string ProblemCode(const kvdpb::Problem& problem) {
  return std::string(base::BytesOf(problem.SerializeAsString(), kProblemCodeField));
}

}  // namespace kvd::server
