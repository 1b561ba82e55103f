// A local display gets the readings while the uplink is down, and the centre gets them when it is back.

#include <cstdlib>
#include <filesystem>
#include <iostream>
#include <vector>
#include <waybill/transports/subscriber.hpp>

#include "gateway.hpp"

namespace {

constexpr std::chrono::milliseconds kPoll{100};

bool both_get_each_reading(const std::string& folder) {
  const std::string local = "zmq+pub+ipc://" + folder + "/local";
  const std::string uplink = "zmq+ack+ipc://" + folder + "/uplink";
  Gateway gateway({.file = folder + "/readings.db", .local = local, .uplink = uplink + "?required=centre"});

  std::vector<std::string> shown;
  const auto display =
      waybill::make_subscriber(local, {}, {.event = [&](const auto& event) { shown.push_back(event.payload); }});
  while (!display->is_live()) display->poll(kPoll);
  for (const double value : {61.5, 62.0, 62.5}) gateway.record("boiler", value);
  while (shown.size() < 3) display->poll(kPoll);

  std::vector<std::string> sent;
  const auto centre = waybill::make_subscriber(uplink, {.name = "centre"},
                                               {.event = [&](const auto& event) { sent.push_back(event.payload); }});
  while (sent.size() < 3) centre->poll(kPoll);
  return sent == shown && sent.front().starts_with(R"({"value":61.5)");
}

}  // namespace

int main() try {
  std::string folder = "/tmp/gateway-XXXXXX";  // A socket's path must be short.
  if (mkdtemp(folder.data()) == nullptr) throw std::runtime_error("can't create " + folder);
  const bool passed = both_get_each_reading(folder);
  std::filesystem::remove_all(folder);
  if (!passed) throw std::runtime_error("the display and the centre did not get the same readings");
} catch (const std::exception& error) {
  std::cerr << error.what() << '\n';
  return 1;
}
