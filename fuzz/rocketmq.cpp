// What a RocketMQ server sends: the input is read as frames, as a route and as the body of a pull.

#include "brokers/rocketmq/rocketmq_wire.hpp"
#include "fuzz.hpp"

namespace waybill::fuzz {

void check(std::string_view input) {
  namespace wire = brokers::rocketmq;

  std::string_view rest = input;
  if (const auto response = unless_refused<TransportError>([&] { return wire::consume_response(rest); });
      response && *response) {
    must((*response)->reason().size() < 400, "the reason is short");
    std::string_view part = input.substr(0, input.size() - rest.size() - 1);
    must(!wire::consume_response(part), "a response that lacks its last byte is waited for");
  }

  const auto queues = unless_refused<TransportError>([&] { return wire::queues_of(input, wire::Access::write); });
  const std::size_t count = queues && !queues->empty() ? queues->size() : 7;
  must(wire::queue_of_key(input, count) < count, "a key chooses one of the queues");

  rest = input;
  if (const auto pulled = unless_refused<TransportError>([&] { return wire::consume_pulled_message(rest); })) {
    must(rest.size() < input.size(), "reading a pull comes to an end");
    must(pulled->message.body.size() <= std::max(input.size(), wire::kMaxRemotingFrameBytes), "unpacking has a limit");
  }

  if (const auto properties = wire::properties_of({.routing_key = std::string{input}}))
    must(std::count(properties->begin(), properties->end(), '\2') <= 2, "a tag can't add a property");
}

}  // namespace waybill::fuzz
