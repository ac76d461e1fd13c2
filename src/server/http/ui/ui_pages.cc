#include "server/http/ui/ui_pages.h"

#include <memory>
#include <string>
#include <string_view>
#include <utility>

#include "common/kubernetes/object.h"
#include "net/front_door.h"
#include "net/http_call.h"
#include "server/http/ui/ui_files.h"

namespace kvd::server {
namespace {

constexpr std::string_view kUiPrefix = "/ui/";
constexpr std::string_view kIndex = "index.html";

// Keys and values are foreign text: nothing but the page's own files may run. The page asks the other members too.
constexpr const char* kContentPolicy =
    "default-src 'none'; script-src 'self'; style-src 'self'; img-src data:; "
    "connect-src http: https:; base-uri 'none'; form-action 'none'; frame-ancestors 'none'";

const char* TypeOf(std::string_view name) {
  if (name.ends_with(".html")) return "text/html; charset=utf-8";
  if (name.ends_with(".css")) return "text/css; charset=utf-8";
  return "text/javascript; charset=utf-8";
}

// Decodes the body of the request and reads no key, so it needs no login. No lines: the value is no object.
void ServeObject(net::HttpCall& call) {
  using k8s::Node;
  constexpr int64_t kMostLines = 20'000;  // bounds the memory, and the time on this I/O thread
  Node shown = k8s::ShownValue(call.request().body, /*show_secrets=*/false, kMostLines);
  if (shown.name != "object" && shown.type != Node::Type::kText) shown = Node::Map("", {shown});
  Node lines = Node::List("");
  for (const k8s::TextLine& line : YamlLines(shown))
    lines.Add(Node::Map("", {Node::Text("text", line.text), Node::Text("hidden", line.hidden)}));
  net::HttpResponse response;
  response.headers = {{"Content-Type", "application/json"}, {"X-Content-Type-Options", "nosniff"}};
  response.body = net::Message(ToJson(lines));
  call.Reply(std::move(response));
}

void ServeFile(net::HttpCall& call) {
  constexpr int kNotFound = 404;
  std::string_view name = std::string_view(call.request().path).substr(kUiPrefix.size());
  if (name.empty()) name = kIndex;
  net::HttpResponse response;
  response.headers = {{"X-Content-Type-Options", "nosniff"}, {"Cache-Control", "no-cache"}};
  for (const ui_internal::File& file : ui_internal::Files()) {
    if (file.name != name) continue;
    response.headers.emplace_back("Content-Type", TypeOf(name));
    response.headers.emplace_back("Content-Security-Policy", kContentPolicy);
    response.headers.emplace_back("Referrer-Policy", "no-referrer");
    response.body = net::Message(std::string(file.content));
    return call.Reply(std::move(response));
  }
  response.status = kNotFound;
  response.headers.emplace_back("Content-Type", "text/plain; charset=utf-8");
  response.body = net::Message(std::string("404 page not found\n"));
  call.Reply(std::move(response));
}

}  // namespace

void RegisterUiPages(net::FrontDoor& door, std::function<std::string()> recent_load) {
  door.RegisterHttp(
      "GET", "/ui/recent.json", [load = std::move(recent_load)](const std::shared_ptr<net::HttpCall>& call) {
        net::HttpResponse response;
        response.headers = {{"Content-Type", "application/json"}, {"Cache-Control", "no-store"}};
        response.body = net::Message(load());
        call->Reply(std::move(response));
      });
  door.RegisterHttp("POST", "/ui/object",
                    [](const std::shared_ptr<net::HttpCall>& call) { ServeObject(*call); });
  // The page's links are relative, so that it also works behind a proxy that adds a prefix.
  door.RegisterHttp("GET", "/ui", [](const std::shared_ptr<net::HttpCall>& call) {
    constexpr int kPermanentRedirect = 308;
    net::HttpResponse response;
    response.status = kPermanentRedirect;
    response.headers.emplace_back("Location", "ui/");
    call->Reply(std::move(response));
  });
  door.RegisterHttp("GET", kUiPrefix, [](const std::shared_ptr<net::HttpCall>& call) { ServeFile(*call); });
}

}  // namespace kvd::server
