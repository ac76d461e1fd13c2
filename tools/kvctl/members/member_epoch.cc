#include "members/member_epoch.h"

#include <google/protobuf/unknown_field_set.h>

#include "common/formats/status_epoch.h"

namespace kvd::ctl {

etcdserverpb::StatusRequest StatusRequestWithEpoch() {
  etcdserverpb::StatusRequest request;
  etcdserverpb::StatusRequest::GetReflection()->MutableUnknownFields(&request)->AddVarint(kStatusEpochField,
                                                                                          1);
  return request;
}

uint64_t EpochIn(const etcdserverpb::StatusResponse& response) {
  const google::protobuf::UnknownFieldSet& fields =
      etcdserverpb::StatusResponse::GetReflection()->GetUnknownFields(response);
  for (int i = 0; i < fields.field_count(); ++i) {
    const google::protobuf::UnknownField& field = fields.field(i);
    if (field.number() == kStatusEpochField && field.type() == google::protobuf::UnknownField::TYPE_VARINT)
      return field.varint();
  }
  return 0;
}

}  // namespace kvd::ctl
