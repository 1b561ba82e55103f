// The disk is full: a clear word, nothing lost, nothing twice, and everything goes on once there is room.

#include <algorithm>
#include <csignal>

#include "backends/mounts.hpp"
#include "crash/audit.hpp"
#include "crash/site.hpp"
#include "support/catch.hpp"
#include "support/skip.hpp"

namespace waybill::test {
namespace {

using Json = nlohmann::json;

/// Takes all room but so many bytes.
void fill(const std::filesystem::path& filler, std::uint64_t leave) {
  const std::uint64_t room = std::filesystem::space(filler.parent_path()).available;
  write_file(filler, std::string(room - std::min(room, leave), 'x'));
}

std::string from_line(const std::vector<Json>& events, std::size_t line) {
  return to_lines({events.begin() + static_cast<std::ptrdiff_t>(line - 1), events.end()});
}

TEST_CASE("put on a full disk says from which line to go on, and from there it goes on") {
  const auto disk = SmallDisk::make("1536k");
  if (!disk) return skip("no right to mount a disk");
  const Site site{disk->path()};
  constexpr std::size_t kEvents = 3000;
  const std::vector<Json> events = input_events(kEvents, 50, 1000);
  const ProcessResult stopped = site.try_run({"put", "--json", "--batch", "50"}, to_lines(events));
  INFO(stopped.err);
  REQUIRE(stopped.exit_code == 1);
  const Json answer = Json::parse(stopped.out);
  CHECK(answer.at("complete") == false);
  const std::size_t resume = answer.at("resume_line");
  REQUIRE(resume > 1);
  CHECK(answer.at("inserted") == resume - 1);
  CHECK_THAT(stopped.err, Catch::Contains("go on from line " + std::to_string(resume)));
  CHECK_THAT(stopped.err, Catch::Contains("no room on the disk"));

  SECTION("the disk is still full: nothing changes, and it says the same") {
    const ProcessResult again = site.try_run({"put", "--json", "--batch", "500"}, from_line(events, resume));
    CHECK(again.exit_code == 1);
    CHECK(Json::parse(again.out).at("resume_line") == 1);
  }
  REQUIRE(disk->resize("32m"));
  CHECK(site.books().accepted() == resume - 1);
  const Json rest = Json::parse(site.run({"put", "--json"}, from_line(events, resume)));
  CHECK(rest.at("inserted") == kEvents - (resume - 1));
  CHECK(rest.at("duplicates") == 0);
  const Json all = Json::parse(site.run({"put", "--json"}, to_lines(events)));
  CHECK(all.at("duplicates") == kEvents);
  const Output output = read_output(site.drain("relay"));
  CHECK(output.deliveries.size() == kEvents);
  CHECK(numbers_of(output.deliveries).size() == kEvents);
  CHECK(order_breaks(output.deliveries).empty());
  site.check_file_is_sound();
}

TEST_CASE("a relay on a full disk goes on, or without a reserve waits for room, and delivers nothing twice") {
  const bool has_reserve = GENERATE(true, false);
  const auto disk = SmallDisk::make("8m");
  if (!disk) return skip("no right to mount a disk");
  const Site site{disk->path(), has_reserve ? "" : "&reserve=0"};
  constexpr std::size_t kEvents = 2000;
  site.run({"put", "--batch", "500"}, to_lines(input_events(kEvents, 50, 300)));
  fill(disk->path() / "filler", 600U << 10);  // a few batches go through before the log of changes finds no room
  Process relay{site.relay("relay", {"--batch", "50", "--poll", "50ms"})};
  const auto complains = [&] {
    return read_file(site.errors_of("relay")).find("no room on the disk") != std::string::npos;
  };
  if (!has_reserve) {
    REQUIRE(eventually(complains));
    const std::size_t delivered = read_output(read_file(site.output_of("relay"))).deliveries.size();
    CHECK(delivered > 0);
    CHECK(delivered < kEvents);
    REQUIRE_FALSE(relay.poll());
    std::filesystem::remove(disk->path() / "filler");
  }
  wait_for_books(site, "all delivered", [](const Books& books) { return books.succeeded == kEvents; });
  relay.signal(SIGTERM);
  CHECK(relay.wait().exit_code == 0);
  const Output output = read_output(read_file(site.output_of("relay")));
  CHECK(output.deliveries.size() == kEvents);
  CHECK(numbers_of(output.deliveries).size() == kEvents);
  CHECK(order_breaks(output.deliveries).empty());
  for (const Json& event : site.list()) CHECK(event.at("retry_count") == 0);
  site.check_file_is_sound();
}

}  // namespace
}  // namespace waybill::test
