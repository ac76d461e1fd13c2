// A span of a trace in OpenTelemetry's format (opentelemetry/proto/trace/v1/trace.proto), and the header with which a
// client names its trace.
//
// Thread-safety: pure functions.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace kvd::server {

struct SpanContext {
  std::string trace_id;  // 16 bytes
  std::string span_id;   // 8 bytes
  bool is_sampled = false;
};

// Reads a "traceparent": 00-<trace ID>-<span ID>-<flags>, in hexadecimal. Nothing if it is not one.
std::optional<SpanContext> ParseTraceParent(std::string_view header);

struct ServerSpan {
  SpanContext context;
  std::string parent_span_id;  // empty: it is the first of its trace
  std::string_view method;     // "/package.Service/Method"
  std::string_view peer;       // "address:port"
  int status = 0;              // of gRPC
  int64_t start_ns = 0;        // since 1970
  int64_t end_ns = 0;
};

// An encoded opentelemetry.proto.trace.v1.Span.
std::string EncodeSpan(const ServerSpan& span);

// An encoded ExportTraceServiceRequest. `spans` are results of EncodeSpan.
std::string EncodeExport(std::string_view service_name, std::string_view instance_id,
                         const std::vector<std::string>& spans);

}  // namespace kvd::server
