// A producer's trace context and texts on their way into a span, and a collector's answer.

#include "fuzz.hpp"
#include "otlp/messages.hpp"
#include "waybill/json.hpp"

namespace waybill::fuzz {

void check(std::string_view input) {
  EventContent event;
  event.event_no = input;
  event.event_headers = event.trace_id = event.event_no;
  otlp::Span span;
  span.context = otlp::trace_context_of(event, 0);
  must((span.context.trace_id_high | span.context.trace_id_low) != 0, "every event has a trace");
  must(otlp::Sampler{false, 1}.should_sample(span.context) && !otlp::Sampler{false, 0}.should_sample(span.context),
       "a ratio of 1 takes every trace, and one of 0 none");
  span.failed = true;
  span.event_no = span.topic = span.reason = event.event_no;
  must(is_valid_json(otlp::traces_message({}, {&span, 1})), "a request is JSON, whatever an event says");
  (void)otlp::partial_failure(input);
}

}  // namespace waybill::fuzz
