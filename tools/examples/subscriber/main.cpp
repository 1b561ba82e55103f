// Prints the events that a relay publishes over ZeroMQ. After a restart it first gets those that it has missed.
//
//   waybill relay --store sqlite:shop.db --to 'zmq+pub+ipc:///run/shop/pub?socket_mode=0660'
//   subscriber zmq+pub+ipc:///run/shop/pub subscriber.state order.

#include <csignal>
#include <iostream>
#include <stdexcept>
#include <waybill/transports/subscriber.hpp>

namespace {
volatile std::sig_atomic_t stopping = 0;
}  // namespace

int main(int argc, char** argv) try {
  if (argc < 3) throw std::invalid_argument("usage: subscriber URL STATE-FILE [TOPIC-PREFIX...]");
  for (const int number : {SIGINT, SIGTERM}) (void)std::signal(number, [](int) { stopping = 1; });

  waybill::SubscriberOptions options;
  options.topics.assign(argv + 3, argv + argc);
  options.state_file = argv[2];
  options.from_start = true;  // This holds only until there is a state file.
  options.log = [](waybill::LogLevel, std::string_view line) { std::cerr << line << '\n'; };

  waybill::SubscriberCallbacks callbacks;
  // After a crash, the last events may come again. Their event_no tells.
  callbacks.event = [](const auto& event) { std::cout << event.event_no << ' ' << event.payload << '\n'; };
  // The state file is written after this call, so finish the work here.
  callbacks.progress = [](const waybill::Bookmark&) {
    if (!std::cout.flush()) throw std::runtime_error("can't write the events");
  };
  callbacks.gap = [](const waybill::Gap&) { std::cerr << "some events are no longer in the publisher's store\n"; };

  const auto subscriber = waybill::make_subscriber(argv[1], options, callbacks);
  while (stopping == 0) subscriber->poll(std::chrono::milliseconds{200});
} catch (const std::exception& error) {
  std::cerr << error.what() << '\n';
  return 1;
}
