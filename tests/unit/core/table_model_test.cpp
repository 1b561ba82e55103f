#include "waybill/table_model.hpp"

#include "support/catch.hpp"
#include "waybill/error.hpp"

namespace waybill::test {
namespace {

TEST_CASE("a model that names a column wrong is told the nearest one") {
  TableModel model = *known_table("outbox");
  model.columns["aggregate_typ"] = "kind";
  REQUIRE_THROWS_WITH(require_valid(model), Catch::Contains("'aggregate_typ' is no column of biz_outbox_event") &&
                                                Catch::Contains("did you mean 'aggregate_type'?"));
}

}  // namespace
}  // namespace waybill::test
