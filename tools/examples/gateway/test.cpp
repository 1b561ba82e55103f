// A local display gets the readings while the uplink is down, also those from before a restart of the gateway. The
// centre gets them when it is back.

#include <cstdlib>
#include <filesystem>
#include <iostream>
#include <vector>
#include <waybill/transports/subscriber.hpp>

#include "gateway.hpp"

namespace {

constexpr std::chrono::milliseconds kPoll{100};

class Receiver {
 public:
  Receiver(const std::string& url, const std::string& name) {
    waybill::SubscriberCallbacks callbacks;
    callbacks.on([this](const Reading& reading) { values_.push_back(reading.value); });
    subscriber_ = waybill::make_subscriber(url, {.name = name}, callbacks);
  }
  std::vector<double> await(std::size_t count) {
    while (values_.size() < count) subscriber_->poll(kPoll);
    return values_;
  }

 private:
  std::vector<double> values_;
  std::unique_ptr<waybill::Subscriber> subscriber_;
};

bool both_get_each_reading(const std::string& folder) {
  const std::string local = "zmq+ack+ipc://" + folder + "/local";
  const std::string uplink = "zmq+ack+ipc://" + folder + "/uplink";
  const GatewayOptions options{folder + "/readings.db", local + "?required=display", uplink + "?required=centre"};
  const std::vector values{61.5, 62.0, 62.5};
  for (const double value : values) Gateway(options).record({"boiler", value});  // Nobody listens to these three runs.

  const Gateway gateway(options);
  Receiver display(local, "display");
  if (display.await(values.size()) != values) return false;
  Receiver centre(uplink, "centre");
  return centre.await(values.size()) == values;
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
