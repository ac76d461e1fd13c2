// Reads any text as the body of a request to the JSON gateway, for each kind of request. What another JSON parser
// accepts must be split alike, and the translation must be a message of that kind.

#include <memory>
#include <nlohmann/json.hpp>

#include "common/formats/parse_request.h"
#include "etcdserverpb/rpc.pb.h"
#include "fuzz_input.h"
#include "server/http/gateway/go_json.h"
#include "server/http/gateway/json_request.h"
#include "server/http/gateway/json_splitter.h"

namespace {

namespace server = kvd::server;
using kvd::fuzz::Must;

template <typename Request>
void Translate(std::string_view json) {
  const absl::StatusOr<std::string> bytes = server::MessageFromJson(json, *Request::descriptor());
  Request request;
  Must(bytes.ok() ? kvd::ParseRequest(*bytes, &request, static_cast<int>(json.size()))
                  : absl::IsInvalidArgument(bytes.status()));
}

// The length of the first message of a stream, whose bytes arrive one by one.
size_t LengthWhileArriving(std::string_view text) {
  server::JsonSplitter splitter;
  size_t length = 0;
  for (size_t arrived = 1; arrived <= text.size() && length == 0; ++arrived)
    length = splitter.LengthOfFirst(text.substr(0, arrived));
  return length;
}

}  // namespace

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  std::string_view text = kvd::fuzz::Input(data, size).TakeRest();
  // Unlike Go's parser, the other one skips a byte order mark, and stops at a zero byte.
  const bool is_json =
      !text.starts_with('\xef') && text.find('\0') == std::string_view::npos && nlohmann::json::accept(text);
  const size_t split = LengthWhileArriving(text);
  const bool is_object = text.starts_with('{');
  const absl::StatusOr<std::string_view> value = server::TakeJsonValue(&text);
  if (is_object && value.ok()) Must(split == value->size());
  if (is_json) Must(value.ok() && text.find_first_not_of(" \t\r\n") == std::string_view::npos);
  if (!value.ok() || value->empty()) return 0;
  Translate<etcdserverpb::RangeRequest>(*value);
  Translate<etcdserverpb::PutRequest>(*value);
  Translate<etcdserverpb::TxnRequest>(*value);
  Translate<etcdserverpb::WatchRequest>(*value);
  Translate<etcdserverpb::LeaseGrantRequest>(*value);
  Translate<etcdserverpb::MemberUpdateRequest>(*value);
  Translate<etcdserverpb::AuthUserAddRequest>(*value);
  Translate<etcdserverpb::AuthRoleGrantPermissionRequest>(*value);
  return 0;
}
