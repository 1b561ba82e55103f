// The contract that users run on stores of their own asks nothing that the built-in ones don't do.

#include "contract/contract_fixture.hpp"
#include "waybill/backends/memory.hpp"
#include "waybill/forwarding_repository.hpp"
#include "waybill/store_contract.hpp"

namespace waybill::test {
namespace {

TEST_CASE("every store keeps the public contract", "[public]") {
  const StoreKind& kind = outbox_kinds().at(GENERATE(range(std::size_t{0}, outbox_kinds().size())));
  INFO("store: " << kind.name);
  std::unique_ptr<TestDatabase> database;
  const auto make = [&](const std::shared_ptr<const IClock>& clock) {
    database = kind.make({});
    database->at_each_reading([&manual = database->clock(), clock] { manual.set(clock->now()); });
    return database->open();
  };
  CHECK(testing::check_store(make) == testing::Violations{});
}

TEST_CASE("the public contract finds a store that ignores order", "[public][once]") {
  struct Unordered final : ForwardingRepository {
    using ForwardingRepository::ForwardingRepository;
    ClaimResult claim(const ClaimRequest& request) override {
      ClaimRequest any = request;
      any.ordering = Ordering::none;
      return ForwardingRepository::claim(any);
    }
  };
  const auto make = [](const std::shared_ptr<const IClock>& clock) {
    return std::make_unique<Unordered>(make_memory_repository(make_memory_database({.clock = clock})));
  };
  CHECK_THAT(testing::check_store(make).at(0),
             Catch::Matchers::StartsWith("an aggregate's events go in order: expected"));
}

}  // namespace
}  // namespace waybill::test
