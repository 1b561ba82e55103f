// A gateway on a device. It reads lines such as `boiler 61.5`; what is not sent at their end waits for the next run.
//
//   read-sensors | gateway readings.db 'zmq+ack+ipc:///run/gateway/local?required=display'
//     'mqtt://centre.example.com/{topic}'

#include <iostream>

#include "gateway.hpp"

int main(int argc, char** argv) try {
  if (argc != 4) throw std::invalid_argument("usage: gateway FILE LOCAL-URL UPLINK-URL");
  Gateway gateway({.file = argv[1], .local = argv[2], .uplink = argv[3]});
  for (std::string sensor; std::cin >> sensor;) {
    double value = 0;
    if (!(std::cin >> value)) throw std::invalid_argument("the reading of " + sensor + " is not a number");
    gateway.record({sensor, value});
  }
} catch (const std::exception& error) {
  std::cerr << error.what() << '\n';
  return 1;
}
