#include "server/http/gateway/openapi.h"

#include <gtest/gtest.h>

#include <set>
#include <string>

#include "base/json.h"
#include "server/http/gateway/routes.h"

namespace kvd::server {
namespace {

// Collects the schemas that are referred to.
void FindRefs(const base::Json& json, std::set<std::string>* refs) {
  if (json.is_object() && json.contains("$ref")) refs->insert(json.at("$ref").get<std::string>());
  if (json.is_structured()) {
    for (const base::Json& part : json) FindRefs(part, refs);
  }
}

TEST(OpenApiTest, DescribesEveryRoute) {
  const absl::StatusOr<base::Json> document = base::ParseJson(OpenApiJson().view());
  ASSERT_TRUE(document.ok());
  EXPECT_EQ(document->at("openapi"), "3.0.3");
  const base::Json& paths = document->at("paths");
  EXPECT_EQ(paths.size(), GatewayRoutes().size());
  std::set<std::string> operations;
  for (const GatewayRoute& route : GatewayRoutes()) {
    ASSERT_TRUE(paths.contains(std::string(route.path))) << route.path;
    const base::Json& call = paths.at(std::string(route.path)).at("post");
    EXPECT_TRUE(operations.insert(call.at("operationId").get<std::string>()).second) << route.path;
    EXPECT_TRUE(call.at("responses").contains("200"));
  }
  std::set<std::string> refs;
  FindRefs(*document, &refs);
  for (const std::string& ref : refs) {
    EXPECT_TRUE(document->contains(base::Json::json_pointer(ref.substr(1)))) << ref;
  }
  const base::Json& kv = document->at("components").at("schemas").at("mvccpb.KeyValue").at("properties");
  EXPECT_EQ(
      kv.dump(),
      R"({"create_revision":{"format":"int64","type":"string"},"key":{"format":"byte","type":"string"},)"
      R"("lease":{"format":"int64","type":"string"},"mod_revision":{"format":"int64","type":"string"},)"
      R"("value":{"format":"byte","type":"string"},"version":{"format":"int64","type":"string"}})");
}

}  // namespace
}  // namespace kvd::server
