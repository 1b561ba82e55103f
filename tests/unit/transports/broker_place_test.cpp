// How a consumer of Kafka or RocketMQ remembers its places.

#include "../../../transports/src/brokers/partition_position.hpp"
#include "support/catch.hpp"

namespace waybill::test {

TEST_CASE("a consumer's saved position survives a round trip, and malformed ones are refused") {
  for (const char* text : {"waybill -1", "waybill 7", "waybill 7 6 0-6 at noon"})
    CHECK(brokers::PartitionPosition::parse(text).value().text() == text);
  for (const char* text : {"", "other 7", "waybill", "waybill seven", "waybill -2", "waybill 7 six 0-6",
                           "waybill 7 -1 0-6", "waybill 7 7 0-7"}) {
    CAPTURE(text);
    CHECK_FALSE(brokers::PartitionPosition::parse(text));
  }
}

TEST_CASE("a consumer that joins another group does not reuse the old group's offsets") {
  const std::string checkpoint =
      brokers::format_partition_checkpoint({{"orders", {{0, {.next_offset = 7}}}}}, "billing");
  CHECK(brokers::parse_partition_checkpoint(checkpoint, "billing").at("orders").at(0).next_offset == 7);
  CHECK(brokers::parse_partition_checkpoint(checkpoint, "shipping").empty());
}

}  // namespace waybill::test
