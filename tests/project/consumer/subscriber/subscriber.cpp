#include <waybill/transports/subscriber.hpp>

int main() {
  waybill::SubscriberCallbacks callbacks;
  callbacks.event = [](const waybill::ReceivedEvent&) {};
  return waybill::make_subscriber("zmq+pub+ipc:///nowhere/pub", {}, callbacks)->descriptor() < 0 ? 1 : 0;
}
