#include "server/spool.hpp"

#include "support/catch.hpp"

namespace waybill::test {
namespace {

TEST_CASE("a spool buffer returns the appended bytes and frees its quota, both in memory and on disk") {
  const auto memory = GENERATE(as<std::size_t>{}, 0, 30'000, 1'000'000);
  server::SpoolBudget space{memory, 100'000};
  server::Spool spool{space};
  std::string whole;
  for (char letter = 'a'; letter <= 'z'; ++letter) {
    const std::string part(3000, letter);
    REQUIRE(spool.append(part));
    whole += part;
  }
  REQUIRE(spool.is_in_memory() == (memory > whole.size()));
  std::string middle(4, ' ');
  REQUIRE(spool.read(2998, middle));
  REQUIRE(middle == "aabb");
  REQUIRE_FALSE(server::Spool{space}.append(whole));
  REQUIRE(spool.take() == whole);
  REQUIRE(space.used_total_bytes == 0);
  REQUIRE(space.used_memory_bytes == 0);
}

}  // namespace
}  // namespace waybill::test
