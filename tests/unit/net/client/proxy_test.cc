// The choice of a proxy. No connection is made.
#include "net/client/proxy.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "net/client/routes.h"

namespace kvd::net {
namespace {

using ::testing::HasSubstr;
using ::testing::Not;

std::string ProxyName(const std::string& url, const ProxySettings& settings) {
  const auto proxy = ProxyFor(*ParseHttpUrl(url), settings);
  if (!proxy.ok()) return std::string(proxy.status().message());
  return proxy->has_value() ? (*proxy)->url.Authority() : "direct";
}

TEST(Proxy, Scheme_SelectsTheVariable) {
  EXPECT_EQ(ProxyName("http://s.test", {"plain.test:1", "http://secure.test:2/", ""}), "plain.test:1");
  EXPECT_EQ(ProxyName("https://s.test", {"plain.test:1", "http://secure.test:2/", ""}), "secure.test:2");
  EXPECT_EQ(ProxyName("https://s.test", {"plain.test:1", "", ""}), "direct");
}

TEST(Proxy, Loopback_IsDirect) {
  for (const char* url : {"http://localhost:1", "http://127.3.2.1", "http://[::1]:1"}) {
    EXPECT_EQ(ProxyName(url, {"p.test", "p.test", ""}), "direct") << url;
  }
}

TEST(Proxy, NoProxy_FollowsTheRulesOfGo) {
  const struct {
    const char* url;
    const char* no_proxy;
    bool direct;
  } cases[] = {
      {"https://a.s.test", "*", true},
      {"https://a.s.test", "x.test, S.Test", true},
      {"https://s.test", "s.test", true},
      {"https://as.test", "s.test", false},
      {"https://s.test", ".s.test", false},
      {"https://a.s.test", ".s.test", true},
      {"https://a.s.test", "*.s.test", true},
      {"https://s.test", "s.test:443", true},
      {"https://s.test:9000", "s.test:443", false},
      {"https://s.test", ",:443,", false},
      {"https://192.0.2.130", "192.0.2.128/25", true},
      {"https://192.0.2.127", "192.0.2.128/25", false},
      {"https://192.0.2.1", "192.0.2.1/33", false},
      {"https://192.0.2.1", "2.1", false},
      {"https://192.0.2.1:9", "192.0.2.1:9", true},
      {"https://[2001:db8::1]", "2001:db8:0::1", true},
      {"https://[2001:db8::1]:9", "[2001:db8::1]:9", true},
      {"https://[2001:db8::1]", "2001:db8::/32", true},
      {"https://[2001:db9::1]", "2001:db8::/32", false},
      {"https://[2001:db8::1]", "2001:db8::1:443", false},
      {"https://[::ffff:192.0.2.1]", "192.0.2.0/24", true},
      {"https://[fe80::1%25lo]", "fe80::/10", true},
      {"https://s.test", "s.test:", true},
  };
  for (const auto& one : cases) {
    EXPECT_EQ(ProxyName(one.url, {"", "p.test", one.no_proxy}), one.direct ? "direct" : "p.test")
        << one.url << " " << one.no_proxy;
  }
}

TEST(Proxy, UserAndPassword_BecomeBasicAuthorization) {
  const auto proxy =
      ProxyFor(*ParseHttpUrl("https://s.test"), {"", "http://Aladdin:open%20sesame@p.test:3128", ""});
  ASSERT_TRUE(proxy.ok());
  EXPECT_EQ(proxy->value_or(HttpProxy()).authorization, "Basic QWxhZGRpbjpvcGVuIHNlc2FtZQ==");  // RFC 7617
}

TEST(Proxy, UnusableValue_IsNamedWithoutItsPassword) {
  for (const char* value :
       {"socks5://u:hidden@p.test", "http://u:hidden@p.test:port", "http://u:hidden%@p.test"}) {
    const std::string error = ProxyName("https://s.test", {"", value, ""});
    EXPECT_THAT(error, HasSubstr("HTTPS_PROXY"));
    EXPECT_THAT(error, Not(HasSubstr("hidden")));
    EXPECT_EQ(ProxyName("https://s.test", {"", value, "s.test"}), "direct");
  }
}

TEST(Proxy, Socks_HasItsOwnDefaultPort) {
  const auto proxy = ProxyFor(*ParseHttpUrl("http://s.test"), {"socks5://a%3Ab:c@p.test", "", ""},
                              ProxyKinds::kHttpAndSocks);
  ASSERT_TRUE(proxy.ok());
  const HttpProxy found = proxy->value_or(HttpProxy());
  EXPECT_TRUE(found.socks);
  EXPECT_EQ(found.url.HostAndPort(), "p.test:1080");
  EXPECT_EQ(found.user, "a:b");
  EXPECT_EQ(found.password, "c");
}

TEST(Routes, ErrorOfTheProxy_IsToldFromThatOfAMember) {
  const HttpUrl server = *ParseHttpUrl("http://s.test:2380");
  const Route route = Routes({"p.test", "", ""}, "").Choose(server);
  ASSERT_TRUE(route.proxy.has_value());
  EXPECT_TRUE(route.CheckResponse(server, 200, {}).ok());
  EXPECT_TRUE(absl::IsUnavailable(route.CheckResponse(server, 403, {})));
  EXPECT_TRUE(route.CheckResponse(server, 404, {}).ok());  // may be from either
  HttpFields of_member;
  of_member.Add("X-Etcd-Cluster-ID", "1");
  EXPECT_TRUE(route.CheckResponse(server, 403, of_member).ok());
  EXPECT_TRUE(Route().CheckResponse(server, 403, {}).ok());
}

}  // namespace
}  // namespace kvd::net
