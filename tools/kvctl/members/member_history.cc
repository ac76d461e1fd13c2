#include "members/member_history.h"

#include <google/protobuf/unknown_field_set.h>

#include "common/formats/status_history.h"

namespace kvd::ctl {

etcdserverpb::StatusRequest StatusRequestWithHistory() {
  etcdserverpb::StatusRequest request;
  etcdserverpb::StatusRequest::GetReflection()->MutableUnknownFields(&request)->AddVarint(kStatusHistoryField,
                                                                                          1);
  return request;
}

uint64_t HistoryIn(const etcdserverpb::StatusResponse& response) {
  const google::protobuf::UnknownFieldSet& fields =
      etcdserverpb::StatusResponse::GetReflection()->GetUnknownFields(response);
  for (int i = 0; i < fields.field_count(); ++i) {
    const google::protobuf::UnknownField& field = fields.field(i);
    if (field.number() == kStatusHistoryField && field.type() == google::protobuf::UnknownField::TYPE_VARINT)
      return field.varint();
  }
  return 0;
}

}  // namespace kvd::ctl
