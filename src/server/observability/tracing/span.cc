#include "server/observability/tracing/span.h"

#include <algorithm>

#include "base/hex.h"
#include "kvdpb/trace.pb.h"
#include "net/grpc_call.h"

namespace kvd::server {
namespace {

constexpr int kKindServer = 2;
constexpr int kStatusError = 2;

kvdpb::Attribute::Value& AddAttribute(auto& message, const char* key) {
  kvdpb::Attribute& attribute = *message.add_attributes();
  attribute.set_key(key);
  return *attribute.mutable_value();
}

bool IsHex(std::string_view text) {
  return std::all_of(text.begin(), text.end(),
                     [](char c) { return (c >= '0' && c <= '9') || (c >= 'a' && c <= 'f'); });
}

// REQUIRES: IsHex(text)
std::string BytesOfHex(std::string_view text) {
  std::string bytes;
  for (size_t i = 0; i + 1 < text.size(); i += 2) {
    bytes.push_back(static_cast<char>(base::HexDigit(text[i]) << 4 | base::HexDigit(text[i + 1])));
  }
  return bytes;
}

bool IsZero(std::string_view bytes) {
  return std::all_of(bytes.begin(), bytes.end(), [](char c) { return c == 0; });
}

// Of the gRPC codes those that are the server's fault, as OpenTelemetry's conventions list them.
bool IsServerError(int status) {
  constexpr int kUnknown = 2, kDeadlineExceeded = 4, kUnimplemented = 12, kInternal = 13, kUnavailable = 14,
                kDataLoss = 15;
  for (const int code : {kUnknown, kDeadlineExceeded, kUnimplemented, kInternal, kUnavailable, kDataLoss}) {
    if (status == code) return true;
  }
  return false;
}

}  // namespace

std::optional<SpanContext> ParseTraceParent(std::string_view header) {
  constexpr size_t kVersion = 2, kTraceId = 32, kSpanId = 16, kFlags = 2;
  constexpr size_t kSize = kVersion + 1 + kTraceId + 1 + kSpanId + 1 + kFlags;
  // Later versions may have more fields behind these.
  if (header.size() < kSize || (header.size() > kSize && (header.starts_with("00") || header[kSize] != '-')))
    return std::nullopt;
  const std::string_view version = header.substr(0, kVersion);
  const std::string_view trace_id = header.substr(kVersion + 1, kTraceId);
  const std::string_view span_id = header.substr(kVersion + 1 + kTraceId + 1, kSpanId);
  const std::string_view flags = header.substr(kSize - kFlags, kFlags);
  const bool has_dashes =
      header[kVersion] == '-' && header[kVersion + 1 + kTraceId] == '-' && header[kSize - kFlags - 1] == '-';
  if (!has_dashes || version == "ff" || !IsHex(version) || !IsHex(trace_id) || !IsHex(span_id) ||
      !IsHex(flags)) {
    return std::nullopt;
  }
  SpanContext context;
  context.trace_id = BytesOfHex(trace_id);
  context.span_id = BytesOfHex(span_id);
  context.is_sampled = (BytesOfHex(flags)[0] & 1) != 0;
  if (IsZero(context.trace_id) || IsZero(context.span_id)) return std::nullopt;
  return context;
}

std::string EncodeSpan(const ServerSpan& span) {
  const std::string name(span.method.substr(1));
  const size_t slash = name.find('/');
  kvdpb::Span out;
  out.set_trace_id(span.context.trace_id);
  out.set_span_id(span.context.span_id);
  out.set_parent_span_id(std::string(span.parent_span_id));
  out.set_name(name);
  out.set_kind(kKindServer);
  out.set_start_ns(span.start_ns);
  out.set_end_ns(span.end_ns);
  AddAttribute(out, "rpc.system").set_text("grpc");
  AddAttribute(out, "rpc.service").set_text(name.substr(0, slash));
  AddAttribute(out, "rpc.method").set_text(name.substr(slash + 1));
  AddAttribute(out, "rpc.grpc.status_code").set_number(span.status);
  AddAttribute(out, "client.address").set_text(std::string(net::HostOfPeer(span.peer)));
  if (IsServerError(span.status)) out.mutable_status()->set_code(kStatusError);
  return out.SerializeAsString();
}

std::string EncodeExport(std::string_view service_name, std::string_view instance_id,
                         const std::vector<std::string>& spans) {
  kvdpb::TraceExport request;
  auto& resource = *request.mutable_resource_spans()->mutable_resource();
  AddAttribute(resource, "service.name").set_text(std::string(service_name));
  if (!instance_id.empty()) AddAttribute(resource, "service.instance.id").set_text(std::string(instance_id));
  auto& scope = *request.mutable_resource_spans()->mutable_scope_spans();
  scope.mutable_scope()->set_name("kvd");
  for (const std::string& span : spans) scope.add_spans(span);
  return request.SerializeAsString();
}

}  // namespace kvd::server
