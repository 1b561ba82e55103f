// Text for people hides and quotes what it must, and nothing more.

#include "core/internal/quoting.hpp"
#include "core/internal/redaction.hpp"
#include "support/catch.hpp"
#include "support/text.hpp"
#include "waybill/endpoint.hpp"
#include "waybill/error.hpp"
#include "waybill/url.hpp"

namespace waybill::test {
namespace {

TEST_CASE("harmless URL parts that resemble secrets are not masked") {
  for (const char* url :
       {"mysql://host/db?password&mode=fast", "kafka://host/topic?key=aggregate_id", "mysql://host/db?socket=/run/a@b",
        "sqlite:/data/a1B2c3D4e5F6g7H8i9/events.db", "http://host?hide_path=yes", "http://host/?hide_path=yes"})
    CHECK(redact_url(url) == url);
  CHECK(without_secrets("url=mysql://host/db?password") == "url=mysql://host/db?password");
  CHECK(contains(redact_url("http://host/?query=a:b&content_type=text/a@b"), "&content_type="));
}

TEST_CASE("a token in front of a URL's scheme is hidden") {
  CHECK_FALSE(contains(redact_url("QZ@https://example.com/hook"), "QZ"));
}

TEST_CASE("a URL with several hosts or a percent-encoded socket directory is printed unchanged") {
  for (const char* url : {"kafka://a:1,b:2/topic", "postgres://%2Frun%2Fpostgresql/db"})
    CHECK(Url::parse(url).to_string() == url);
}

TEST_CASE("a word for the shell is quoted no more than it must be, and has no backtick") {
  CHECK(shell_word("order-1") == "order-1");
  CHECK(shell_word("a`b") == R"x("$(printf -- 'a\140b')")x");
}

TEST_CASE("JSON for a terminal keeps its layout") { CHECK(printable_json("[\r\n\t1]") == "[\r\n\t1]"); }

TEST_CASE("a route pattern whose channel is a wildcard is printed without the channel") {
  CHECK(RoutePattern::parse("*:order.*").to_string() == "order.*");
}

}  // namespace
}  // namespace waybill::test
