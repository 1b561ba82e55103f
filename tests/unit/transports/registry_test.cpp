#include "support/catch.hpp"
#include "waybill/backends/memory.hpp"
#include "waybill/forwarding_repository.hpp"
#include "waybill/transports/builtin.hpp"
#include "waybill/transports/store_origin.hpp"

namespace waybill::test {
namespace {

using Catch::Matchers::Contains;

TransportRegistry registry(std::shared_ptr<const HandlerMap> handlers = {}) {
  TransportRegistry transports{"transport"};
  register_builtin_transports(transports, std::move(handlers));
  return transports;
}

TEST_CASE("a program keeps its own transport for Redis or AWS, added before or after the built-in ones") {
  TransportRegistry registry{"transport"};
  const TransportRegistry::Entry own{{}, "the program's own", ""};
  registry.add("redis", own);
  register_builtin_transports(registry);
  for (const char* scheme : {"rediss", "sns", "sqs"}) registry.add(scheme, own);
  for (const char* scheme : {"redis", "rediss", "sns", "sqs"}) {
    CHECK(registry.entries().at(scheme).usage == own.usage);
    CHECK_THROWS_AS(registry.add(scheme, own), ConfigError);
  }
}

TEST_CASE("stdout: opens with each of its formats") {
  for (const char* url : {"stdout:", "stdout:?format=cloudevents", "stdout:?format=event", "stdout:?format=payload"})
    CHECK(registry().open(url) != nullptr);
}

TEST_CASE("a transport's wrong URL is told with what to write instead") {
  CHECK_THROWS_WITH(registry().open("stdout:?format=xml"), Contains("format") && Contains("payload"));
  CHECK_THROWS_WITH(registry().open("stdout:?fromat=event"), Contains("fromat") && Contains("format"));
  CHECK_THROWS_WITH(registry().open("stdout:/tmp/x"), Contains("no host or path"));
  CHECK_THROWS_WITH(registry().open("stdout://host"), Contains("no host or path"));
  CHECK_THROWS_WITH(registry().open("htp://host"), Contains("htp") && Contains("stdout"));
  CHECK_THROWS_AS(registry().open("stdout:?format=xml"), ConfigError);
}

TEST_CASE("handler: needs handlers in this program") {
  CHECK_THROWS_WITH(registry().open("handler:"), Contains("registered none"));
  auto handlers = std::make_shared<HandlerMap>();
  CHECK_THROWS_AS(registry(handlers).open("handler:"), ConfigError);
  handlers->add("*", [](const Event&) {});
  CHECK(registry(handlers).open("handler:") != nullptr);
  CHECK_THROWS_AS(registry(handlers).open("handler:?x=1"), ConfigError);
}

TEST_CASE("a decorated store keeps the origin that another process gives it meanwhile") {
  struct Overtaken final : ForwardingRepository {
    using ForwardingRepository::ForwardingRepository;
    std::optional<std::string> note(std::string_view name) override {
      std::optional<std::string> before = ForwardingRepository::note(name);
      if (++reads == 1) set_note(name, "other");  // The write follows this read.
      return before;
    }
    int reads{0};
  };
  Overtaken store(make_memory_repository());
  CHECK(store_origin(store) == "other");
}

}  // namespace
}  // namespace waybill::test
