#include "waybill/error.hpp"

#include <set>
#include <string>

#include "support/catch.hpp"
#include "waybill/registry.hpp"

namespace waybill::test {
namespace {

TEST_CASE("each error code has a name of its own") {
  std::set<std::string> names;
  for (int code = 0; code <= static_cast<int>(ErrorCode::invalid); ++code)
    names.insert(to_string(static_cast<ErrorCode>(code)));
  CHECK(names.size() == 8);
  CHECK(names.count("unknown") == 0);
}

TEST_CASE("a scheme has one factory") {
  FactoryRegistry<int> registry("number");
  registry.add("one", {});
  CHECK_THROWS_WITH(registry.add("one", {}), "number scheme 'one' is registered twice");
}

}  // namespace
}  // namespace waybill::test
