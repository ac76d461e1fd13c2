// The format yaml, in which Kubernetes objects are readable.

#include "common/kubernetes/object.h"
#include "go_format.h"
#include "output/printer_formats.h"
#include "output/tree.h"

namespace kvd::ctl {
namespace {

class YamlPrinter final : public PartialPrinter {
 public:
  YamlPrinter(const PrintOptions& options, std::ostream& out)
      : PartialPrinter("yaml"), options_(options), out_(out) {}

  Exit Get(const etcdserverpb::RangeResponse& response) override {
    out_ << "revision: " << response.header().revision() << "\ncount: " << response.count()
         << "\nmore: " << (response.more() ? "true" : "false")
         << "\nkvs:" << (response.kvs().empty() ? " []" : "") << "\n";
    for (const mvccpb::KeyValue& kv : response.kvs()) {
      Node list = Node::List("");
      Node& entry = list.Add(Node::Map(
          "", {Node::Text("key", kv.key()), Node::Number("createRevision", kv.create_revision()),
               Node::Number("modRevision", kv.mod_revision()), Node::Number("version", kv.version())}));
      if (kv.lease() != 0) entry.Add(Node::Text("lease", Hex(static_cast<uint64_t>(kv.lease()))));
      if (!kv.value().empty()) entry.Add(k8s::ShownValue(kv.value(), options_.show_secrets));
      out_ << ToYaml(list);
    }
    return Success();
  }

 private:
  const PrintOptions options_;
  std::ostream& out_;
};

}  // namespace

std::unique_ptr<Printer> MakeYamlPrinter(const PrintOptions& options, std::ostream& out) {
  return std::make_unique<YamlPrinter>(options, out);
}

}  // namespace kvd::ctl
