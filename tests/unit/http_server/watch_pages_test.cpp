#include "metrics/watch_pages.hpp"

#include "support/catch.hpp"
#include "support/process.hpp"
#include "support/temp_dir.hpp"

namespace waybill::test {
namespace {

using server::Access;
using server::HttpRequest;
using server::HttpResponse;
using server::MetricsPage;
using server::WatchPages;

WatchPages::Sources sources(const std::string& problem) {
  return {[](MetricsPage& page) { page.metric("answer", MetricsPage::Type::gauge, "Of all.").sample(42); },
          [problem] { return problem; }};
}

HttpResponse ask(const WatchPages& pages, const std::string& path, const std::string& method = "GET",
                 const std::string& token = {}) {
  HttpRequest request{method, path, {}, {{"Host", "relay-7.example:9464"}}, {}};
  if (!token.empty()) request.headers.emplace_back("Authorization", "Bearer " + token);
  const auto response = pages.answer(request);
  REQUIRE(response);
  return *response;
}

TEST_CASE("who watches hears whether the process runs, whether it works, and its numbers") {
  const WatchPages well{sources({})};
  REQUIRE(ask(well, "/livez").status == 200);
  REQUIRE(ask(well, "/readyz").status == 200);
  REQUIRE(ask(well, "/readyz", "HEAD").status == 200);
  REQUIRE(ask(well, "/readyz", "POST").status == 405);
  const HttpResponse metrics = ask(well, "/metrics");
  REQUIRE(metrics.body.find("\nanswer 42\n") != std::string::npos);
  REQUIRE(metrics.body.find("\nprocess_resident_memory_bytes ") != std::string::npos);
  REQUIRE(metrics.content_type.starts_with("text/plain; version=0.0.4"));
  REQUIRE_FALSE(well.answer({"GET", "/metrics/", {}, {}, {}}));
  const WatchPages ill{sources("the store: nobody answers")};
  REQUIRE(ask(ill, "/livez").status == 200);
  REQUIRE(ask(ill, "/readyz").status == 503);
  REQUIRE(ask(ill, "/readyz").body == "the store: nobody answers\n");
  REQUIRE(ask(ill, "/metrics").status == 200);
}

TEST_CASE("with tokens the metrics are for those who may read, health is for all") {
  const TempDir folder;
  const std::string path = (folder.path() / "tokens").string();
  write_file(path, "read prometheus reads-reads-reads\ningest shop ingests-ingests-1\n");
  const WatchPages pages{sources({}), Access::from_file(path)};
  REQUIRE(ask(pages, "/metrics").status == 401);
  REQUIRE(ask(pages, "/metrics", "GET", "ingests-ingests-1").status == 403);
  REQUIRE(ask(pages, "/metrics", "GET", "reads-reads-reads").status == 200);
  REQUIRE(ask(pages, "/livez").status == 200);
  REQUIRE(ask(pages, "/readyz").status == 200);
}

}  // namespace
}  // namespace waybill::test
