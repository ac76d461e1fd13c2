#include "server/requests/request_view.h"

namespace kvd::server {

RequestView::RequestView(RequestField field, std::string_view bytes, WireTypes types, const TxnLimits& limits)
    : field_(field), bytes_(bytes) {
  bool complete = true;
  if (field == RequestField::kPut) {
    complete = ReadPut(bytes, &args_.emplace<storage::PutArgs>(), types);
  } else if (field == RequestField::kDeleteRange) {
    complete = ReadDeleteRange(bytes, &args_.emplace<storage::DeleteRangeArgs>(), types);
  } else if (field == RequestField::kTxn) {
    const DecodedTxn& decoded = args_.emplace<DecodedTxn>(DecodeTxn(bytes, limits));
    result_ = decoded.result;
    if (result_ == Decoded::kOk && decoded.plain != nullptr) bytes_ = *decoded.plain;
  }
  if (!complete && types == WireTypes::kDeclared) result_ = Decoded::kMalformed;
  if (result_ != Decoded::kOk) args_ = std::monostate();
}

}  // namespace kvd::server
