// Shows any bytes as a stored object of Kubernetes, as POST /ui/object does without a login. The response must be JSON,
// and no line may have a character that controls a terminal.

#include <algorithm>
#include <nlohmann/json.hpp>

#include "base/utf8.h"
#include "common/kubernetes/object.h"
#include "fuzz_input.h"

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  namespace k8s = kvd::k8s;
  using kvd::fuzz::Must;
  const std::string_view value = kvd::fuzz::Input(data, size).TakeRest();
  const k8s::Node shown =
      k8s::Node::Map("", {k8s::ShownValue(value, /*show_secrets=*/size % 2 == 0, /*most_lines=*/10'000)});
  Must(nlohmann::json::accept(k8s::ToJson(shown)));
  for (const k8s::TextLine& line : k8s::YamlLines(shown))
    Must(kvd::base::IsUtf8(line.text) && line.text.find_first_of("\n\r\x1b") == std::string::npos);
  const std::optional<k8s::Node> head = k8s::DecodeObject(value, k8s::Extent::kHead);
  if (const std::optional<k8s::Node> whole = k8s::DecodeObject(value, k8s::Extent::kWhole))
    Must(head && (*head)["kind"] == (*whole)["kind"]);
  return 0;
}
