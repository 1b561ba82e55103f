#pragma once
// Which trace an event belongs to (W3C Trace Context), and whether that trace is recorded.

#include <cstdint>
#include <optional>
#include <string>

#include "waybill/event.hpp"

namespace waybill::otlp {

struct TraceContext {
  std::uint64_t trace_id_high{0};  ///< `trace_id_high` and `trace_id_low` are the trace's id, which is never 0.
  std::uint64_t trace_id_low{0};
  std::uint64_t parent_span_id{0};  ///< The parent is the producer's span, or 0.
  std::optional<bool> sampled{};    ///< The producer's decision to sample, if there was one.
  std::string tracestate{};         ///< The state holds the header tracestate.
};

/// Reads the header traceparent, or else trace_id. An event with neither gets a trace that is made of its number and
/// its row's id, so that every process finds the same one.
[[nodiscard]] TraceContext trace_context_of(const EventContent& event, std::int64_t id);

struct Sampler {
  bool follows_parent{true};
  double ratio{1};  ///< This share of the traces is recorded, unless their parent decides.

  /// The answer depends only on the context, so a trace is whole or absent.
  [[nodiscard]] bool should_sample(const TraceContext& context) const noexcept;
};

}  // namespace waybill::otlp
